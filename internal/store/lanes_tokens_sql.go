package store

type tokenParams struct {
	Topic       string
	Burst       int
	Rate        any   // tokens per second; part of the SQL text, except on MySQL
	Thousandths int64 // the rate that Stats reports, in thousandths of a message per second

	Wanted string  // except on MySQL: a JSON array of Tokens
	Slack  literal // except on MySQL: clockSlack in microseconds

	Tenant string // only on MySQL, which has statements for one lane at a time
	Count  int    // only on MySQL: the number of wanted tokens
}

// takeTokens refills the buckets of lanes and takes the wanted tokens, or as many as there are. A
// lane without a bucket starts with a full one. It returns each lane's tenant, its granted tokens,
// and the millionths of a token that are left. On MySQL it only refills one bucket, and grantTokens
// and selectGranted follow.
var takeTokens = define[tokenParams]("takeTokens", texts{
	// Citus allows neither parameters nor the clock after DO UPDATE. The inserted row therefore
	// carries the time, the wanted tokens up to the burst, and what they leave of a full bucket.
	postgres: `
INSERT INTO {lanes} AS l (topic, tenant_id, note, reason, failures, opened, fence, updated_at, refilled_at,
	granted, tokens, rate)
SELECT @topic, w.tenant, '', '', 0, 0, '', {now}, {now}, least(w.count, CAST(@burst AS bigint)),
	1000000 * (CAST(@burst AS bigint) - least(w.count, CAST(@burst AS bigint))), CAST(@thousandths AS bigint)
FROM json_to_recordset(CAST(@wanted AS json)) AS w(tenant text, count bigint)
ORDER BY w.tenant
ON CONFLICT (topic, tenant_id) DO UPDATE SET
	rate = excluded.rate,
	granted = least(excluded.granted, ` + postgresTokens + ` / 1000000),
	tokens = ` + postgresTokens + ` - 1000000 * least(excluded.granted, ` + postgresTokens + ` / 1000000),
	refilled_at = CASE WHEN l.refilled_at - excluded.refilled_at < (@slack) * interval '1 microsecond'
		THEN greatest(l.refilled_at, excluded.refilled_at) ELSE excluded.refilled_at END
RETURNING tenant_id, granted, tokens`,

	sqlite: `
INSERT INTO {lanes} AS l (topic, tenant_id, note, reason, failures, opened, fence, updated_at, refilled_at,
	granted, tokens, rate)
SELECT @topic, w.tenant, '', '', 0, 0, '', {now}, {now}, min(w.count, @burst),
	1000000 * (@burst - min(w.count, @burst)), @thousandths
FROM (SELECT value ->> 'tenant' AS tenant, value ->> 'count' AS count FROM json_each(@wanted)) AS w
WHERE true
ON CONFLICT (topic, tenant_id) DO UPDATE SET
	rate = excluded.rate,
	granted = min(excluded.granted, ` + sqliteTokens + ` / 1000000),
	tokens = ` + sqliteTokens + ` - 1000000 * min(excluded.granted, ` + sqliteTokens + ` / 1000000),
	refilled_at = CASE WHEN l.refilled_at < {now + @slack}
		THEN max(l.refilled_at, {now}) ELSE {now} END
RETURNING tenant_id, granted, tokens`,

	// Vitess passes a rate without a fraction on as an integer, whose product could overflow
	// without the cast.
	mysql: `
INSERT INTO {lanes} (topic, tenant_id, note, reason, failures, opened, fence, updated_at, refilled_at, granted, tokens, rate)
VALUES (@topic, @tenant, '', '', 0, 0, '', {now}, {now}, 0, 1000000 * @burst, @thousandths)
ON DUPLICATE KEY UPDATE
	rate = VALUES(rate),
	tokens = least(VALUES(tokens), coalesce(
		tokens + floor(CAST(@rate AS DOUBLE) * greatest(TIMESTAMPDIFF(MICROSECOND, refilled_at, {now}), 0)), VALUES(tokens))),
	refilled_at = CASE WHEN refilled_at < {now} + INTERVAL 1 MINUTE THEN greatest(refilled_at, {now}) ELSE {now} END
`,
})

// postgresTokens is the current content of the bucket l, in millionths of a token. If a later
// statement has refilled the bucket while this one waited for the lock, the elapsed time counts as
// zero. The refill is limited before the cast, because a year at a high rate exceeds a bigint.
const postgresTokens = `least(excluded.tokens + 1000000 * excluded.granted, l.tokens + CAST(least(1e15,
		CAST(@rate AS double precision) * greatest(extract(epoch FROM excluded.refilled_at - l.refilled_at), 0)
		* 1000000) AS bigint))`

// sqliteTokens is the current content of the bucket l, in millionths of a token.
const sqliteTokens = `min(excluded.tokens + 1000000 * excluded.granted, coalesce(l.tokens +
		CAST(@rate * max(julianday('now') - julianday(l.refilled_at), 0) * 86400e6 AS integer),
		excluded.tokens + 1000000 * excluded.granted))`

// grantTokens takes the wanted tokens from a refilled bucket, or as many as it has. It returns no
// rows.
var grantTokens = define[tokenParams]("grantTokens", texts{
	mysql: `
UPDATE {lanes} SET granted = least(@count, tokens DIV 1000000), tokens = tokens - 1000000 * granted
WHERE topic = @topic AND tenant_id = @tenant
`,
})

// selectGranted returns the tokens that were just granted, and the millionths that are left.
var selectGranted = define[tokenParams]("selectGranted", texts{
	mysql: `
SELECT granted, tokens FROM {lanes} WHERE topic = @topic AND tenant_id = @tenant`,
})
