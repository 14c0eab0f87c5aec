package store

func (s sqlite) fragments(v variant) []string {
	return append(s.lanes(v), "{lease}", sqliteLease, "{claimed}", sqliteClaimed,
		"{next key}", when(v.keys, sqliteNextOfKeys, `> keys.key`))
}

const sqliteNextOfKeys = `= (SELECT min(value) FROM json_each(@keys_json) WHERE value > keys.key)`

func (sqlite) claimOrdered(c claiming) (claims []*Claim, next string, err error) {
	claims, err = c.scan(claimOrderedSQL)
	if err != nil || c.Keys != nil {
		return claims, "", err
	}
	if len(claims) < c.Limit {
		next, err = c.position(lastKeySQL)
		return claims, next, err
	}
	for _, claim := range claims {
		next = max(next, claim.OrderingKey)
	}
	return claims, next, nil
}

func (sqlite) claimFair(c claiming) (claims []*Claim, next string, err error) {
	claims, err = c.scan(claimFairSQL)
	if err != nil {
		return claims, "", err
	}
	statement := lastTenantSQL
	if len(claims) >= c.Limit {
		statement, c.ids = nextTenantSQL, idsOf(claims)
	}
	next, err = c.position(statement)
	return claims, next, err
}

// sqliteLease is the {lease} of every claim; see postgresLease. The history keeps eight entries,
// and starts anew if somebody has written a value that is not JSON.
const sqliteLease = `
	status = CASE WHEN {live} THEN 'processing' WHEN {late} THEN 'expired' ELSE 'failed' END,
	lease_token = CASE WHEN {live} THEN @token END,
	lease_owner = CASE WHEN {live} THEN @owner END,
	leased_until = CASE WHEN {live} THEN strftime('%Y-%m-%d %H:%M:%f+00:00', 'now', printf('%+.3f seconds', (@lease) / 1e6)) END,
	unknown_since = CASE WHEN status = 'processing' THEN coalesce(unknown_since, updated_at) ELSE unknown_since END,
	last_error_category = CASE WHEN {live} OR {late} THEN last_error_category
		WHEN status = 'processing' THEN {unanswered} ELSE 'attempts_exhausted' END,
	last_error_code = CASE WHEN {live} OR {late} THEN last_error_code
		WHEN status = 'processing' THEN 'lease_expired' ELSE 'attempts_exhausted' END,
	last_error_text = CASE WHEN last_error_text IS NULL OR {live} OR {late} THEN last_error_text END,
	history = CASE WHEN status <> 'processing' THEN history ELSE json_insert(CASE WHEN json_valid(history)
		THEN CASE WHEN json_array_length(history) < 8 THEN history ELSE json_remove(history, '$[0]') END
		ELSE '[]' END, '$[#]', json_object(
		'at', replace({now}, ' ', 'T'), 'attempt', attempts, 'status', status,
		'category', 'lease_expired', 'code', 'lease_expired', 'owner', lease_owner)) END,
	dead_at = CASE WHEN {live} THEN dead_at ELSE {now} END,
	attempts = CASE WHEN {live} THEN attempts + 1 ELSE attempts END,
	due_before_hold = NULL,
	failing_since = CASE WHEN {live} THEN failing_since END,
	updated_at = {now}`

// sqliteClaimed is the {claimed} of every claim. It uses typeof, also for keyForProvider, because
// IS NULL is never true in the RETURNING clause of older versions, such as 3.38 and 3.40.
const sqliteClaimed = `id, CASE WHEN status <> 'processing' THEN status END, CAST({tenant} AS text), type, recipient, payload,
	headers, CAST(message_id AS text), CASE typeof(replaces) WHEN 'null' THEN idempotency_key END,
	attempts, max_attempts, due_at, created_at,
	CAST((julianday(expires_at) - julianday('now')) * 86400e6 AS integer), unknown_since,
	CASE WHEN json_valid(history) THEN CASE WHEN history ->> '$[#-1].at' = replace(updated_at, ' ', 'T')
		THEN coalesce(history ->> '$[#-1].owner', '') END END,
	ordering_key, history, CASE WHEN typeof(history) <> 'null' THEN updated_at END`

// sqliteClaim claims the oldest due records.
const sqliteClaim = `
UPDATE {table} SET {lease}
WHERE id IN (
	SELECT id FROM {table}
	WHERE topic = @topic AND ordering_key IS NULL AND sent_at IS NULL AND dead_at IS NULL
		AND due_at <= {now}{before until}
		AND (leased_until IS NULL OR leased_until <= {now}) AND due_at >= @from
		AND {topic is free} AND {tenant} NOT IN {held tenants}{unless type held}
	ORDER BY due_at, id LIMIT @limit
)
RETURNING {claimed}`

// sqliteClaimIDs claims the records whose ids are in a JSON list.
const sqliteClaimIDs = `
UPDATE {table} SET {lease}
WHERE id IN (SELECT value FROM json_each(@ids))
	AND status IN ('pending', 'processing') AND (leased_until IS NULL OR leased_until <= {now}){before until}
RETURNING {claimed}`

// sqliteClaimFair claims a share of the due records of each of 1000 tenants; see claim_fair.go.
const sqliteClaimFair = `
WITH RECURSIVE tenants(tenant, n) AS (
	SELECT (SELECT r.{tenant} FROM {table} AS r
		WHERE r.topic = @topic AND r.{tenant} >= CAST(@after AS {tenant type})
			AND ordering_key IS NULL AND sent_at IS NULL AND dead_at IS NULL
		ORDER BY r.{tenant} LIMIT 1), 0
	UNION ALL
	SELECT (SELECT r.{tenant} FROM {table} AS r
		WHERE r.topic = @topic AND r.{tenant} > tenants.tenant
			AND ordering_key IS NULL AND sent_at IS NULL AND dead_at IS NULL
		ORDER BY r.{tenant} LIMIT 1), n + 1
	FROM tenants WHERE tenant IS NOT NULL AND n < 1000
), near AS MATERIALIZED (
	SELECT r.id, r.{tenant} AS tenant, r.due_at FROM tenants CROSS JOIN {table} AS r
	WHERE n < 1000 AND r.id IN (
		SELECT o.id FROM {table} AS o
		WHERE o.topic = @topic AND o.{tenant} = tenants.tenant
			AND ordering_key IS NULL AND sent_at IS NULL AND dead_at IS NULL
			AND due_at <= {now} AND (leased_until IS NULL OR leased_until <= {now})
			AND {topic is free} AND {tenant} NOT IN {held tenants}{unless type held}
		ORDER BY o.due_at, o.id LIMIT @run)
)
UPDATE {table} SET {lease}
WHERE id IN (SELECT id FROM near ORDER BY tenant, due_at, id LIMIT @limit)
RETURNING {claimed}`

// sqliteNextTenant returns the tenant after those of the given records.
const sqliteNextTenant = `
WITH claimed AS (
	SELECT max({tenant}) AS tenant FROM {table} WHERE id IN (SELECT CAST(value AS bigint) FROM json_each(@ids))
)
SELECT coalesce((SELECT CAST(r.{tenant} AS text) FROM {table} AS r
	WHERE r.topic = @topic AND r.{tenant} > (SELECT tenant FROM claimed)
		AND ordering_key IS NULL AND sent_at IS NULL AND dead_at IS NULL
	ORDER BY r.{tenant} LIMIT 1), '')`

// sqliteClaimOrdered claims runs of records of 1000 ordering keys; see claim_ordered.go and
// postgresClaimOrdered.
const sqliteClaimOrdered = `
WITH RECURSIVE keys(key, n) AS (
	SELECT CAST(@after AS text), 0
	UNION ALL
	SELECT (SELECT r.ordering_key FROM {table} AS r WHERE r.topic = @topic AND r.ordering_key {next key}
		AND ordering_key IS NOT NULL AND sent_at IS NULL AND (dead_at IS NULL OR blocks_key)
		ORDER BY r.ordering_key LIMIT 1), n + 1
	FROM keys WHERE key IS NOT NULL AND n < 1000
), near AS MATERIALIZED (
	SELECT r.id, r.ordering_key AS key, coalesce(leased_until > {now}, 0) AS leased,
		dead_at IS NULL AND due_at <= {now}
			AND {topic is free} AND {tenant} NOT IN {held tenants}{unless type held} AS due
	FROM keys CROSS JOIN {table} AS r
	WHERE keys.n > 0 AND r.id IN (
		SELECT o.id FROM {table} AS o WHERE o.topic = @topic AND o.ordering_key = keys.key
			AND ordering_key IS NOT NULL AND sent_at IS NULL AND (dead_at IS NULL OR blocks_key)
		ORDER BY o.id LIMIT @window)
), runs AS MATERIALIZED (
	SELECT id, key, min(due) OVER (PARTITION BY key ORDER BY id) AS due, max(leased) OVER (PARTITION BY key) AS busy,
		row_number() OVER (PARTITION BY key ORDER BY id) AS pos
	FROM near
)
UPDATE {table} SET {lease},
	blocks_key = CASE WHEN {live} OR {late} THEN NULL WHEN @blocks THEN true END
WHERE id IN (SELECT id FROM runs WHERE due AND NOT busy AND pos <= @run ORDER BY key, id LIMIT @limit)
RETURNING {claimed}`

// sqliteRecentKeys is the query of RecentKeys.
const sqliteRecentKeys = `
WITH recent AS (
	SELECT ordering_key FROM {table}
	WHERE topic = @topic AND ordering_key IS NOT NULL AND sent_at IS NULL AND dead_at IS NULL
		AND due_at > strftime('%Y-%m-%d %H:%M:%f+00:00', 'now', printf('%+.3f seconds', (@within) / 1e6))
		AND due_at <= {now} AND (leased_until IS NULL OR leased_until <= {now})
	ORDER BY due_at DESC LIMIT 100
)
SELECT ordering_key FROM recent`
