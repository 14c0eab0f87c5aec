package store

import "strings"

// This file has the statements that count unfinished records, and so defines what is due: a pending
// record that a claim could take now, unless its whole topic is held. Any other pending record is
// blocked by a dead one, or counts as scheduled, whatever its own due time is.
//
// The parameters are the topic, the limit, the topic of its types' lanes, and ASC or DESC.

// addCounts adds an engine's statements. inOrder selects the records that an ordered claim walks
// over, and age is the microseconds since min(due_at).
func addCounts(q *queries, inOrder, age string) {
	held := inHeldLane(q[tenantText], `<> ''`)
	for statement, records := range map[query]string{
		unfinishedCountSQL: unfinishedRecords + waitsAlone,
		fairCountSQL:       fairRecords + waitsAlone,
		orderedCountSQL:    orderedColumns + inOrder + waitsInOrder,
	} {
		q[statement] = strings.ReplaceAll(records, "{held}", held) + countRecords + age + `
FROM counted`
	}
	q[suspendedTerm] = inHeldLane(q[tenantText], `= 'rate_limited'`)
}

// inHeldLane returns the condition that the tenant or the type of a record is paused, or that its
// tenant is held for a reason that passes a comparison. It agrees with [Lane.Held].
func inHeldLane(tenant, reason string) string {
	return tenant + ` IN (SELECT l.tenant_id FROM {lanes} AS l WHERE l.topic = ?1 AND l.tenant_id <> ''
			AND (l.paused_until > {now} OR l.reason ` + reason + ` AND l.held_until > {probe limit}))
		OR type IN (SELECT l.tenant_id FROM {lanes} AS l WHERE l.topic = ?3 AND l.paused_until > {now})`
}

// countedColumns are numbers where possible, because the records may be stored and sorted.
// retry_deferred is NULL before the first attempt, and leased unless the record is processing.
const countedColumns = `
	SELECT due_at, CASE WHEN due_at <= {now} THEN 1 ELSE 0 END AS past,
		CASE WHEN {held} THEN 1 ELSE 0 END AS held,
		CASE WHEN status = 'pending' THEN 1 ELSE 0 END AS pending,
		CASE WHEN attempts = 0 THEN NULL WHEN last_error_category = 'deferred' THEN 1 ELSE 0 END AS retry_deferred,
		CASE WHEN status <> 'processing' THEN NULL WHEN leased_until > {now} THEN 1 ELSE 0 END AS leased`

// unfinishedRecords selects records of a topic without ordering keys: the first that are due and
// the first that are due later, in the order of the claim index.
const unfinishedRecords = `
WITH due AS (` + countedColumns + `
	FROM {table} WHERE topic = ?1 AND ` + unordered + ` AND due_at <= {now} ORDER BY due_at ?4, id ?4 LIMIT ?2
), later AS (` + countedColumns + `
	FROM {table} WHERE topic = ?1 AND ` + unordered + ` AND due_at > {now} ORDER BY due_at, id LIMIT ?2
), walked AS (SELECT * FROM due UNION ALL SELECT * FROM later)`

// fairRecords selects records of a topic without ordering keys from the index by tenant.
const fairRecords = `
WITH walked AS (` + countedColumns + `
	FROM {table} WHERE topic = ?1 AND ` + unordered + ` ORDER BY {tenant} ?4, due_at ?4, id ?4 LIMIT ?2
)`

const waitsAlone = `, counted AS (
	SELECT past, held, pending, retry_deferred, leased, 0 AS dead,
		CASE WHEN pending = 1 AND past = 1 AND held = 0 THEN due_at END AS due_at
	FROM walked
)`

const orderedColumns = `
WITH walked AS (` + countedColumns + `,
		CASE WHEN dead_at IS NULL THEN 0 ELSE 1 END AS dead, ordering_key, id
	FROM {table}`

// keyWindow is a record and the earlier ones of its key.
const keyWindow = `(PARTITION BY ordering_key ORDER BY id ROWS UNBOUNDED PRECEDING)`

// waitsInOrder lets a record wait for the earlier ones of its key. It has been due no longer than
// the first, or it would seem late whenever that one is retried. With max instead of sum and
// first_value, MySQL takes time quadratic in the length of a key's backlog.
const waitsInOrder = ` LIMIT ?2
), queued AS (
	SELECT due_at, past, held, pending, retry_deferred, leased, sum(dead) OVER w AS dead,
		sum(dead + held + 1 - past) OVER w AS waiting, first_value(due_at) OVER w AS first_due
	FROM walked WINDOW w AS ` + keyWindow + `
), counted AS (
	SELECT past, held, pending, retry_deferred, leased, dead, CASE WHEN pending = 1 AND waiting = 0
		THEN CASE WHEN first_due > due_at THEN first_due ELSE due_at END END AS due_at
	FROM queued
)`

// countRecords returns the fields of a tally. In counted, only due records have a due_at, and dead
// is the number of dead records up to this one in its key.
const countRecords = `
SELECT count(*), coalesce(sum(past), 0), coalesce(sum(held), 0),
	count(CASE WHEN pending = 1 AND dead = 0 THEN 1 END), count(due_at),
	count(CASE WHEN pending = 1 AND dead = 0 THEN retry_deferred END),
	count(CASE WHEN pending = 1 AND dead = 0 AND retry_deferred + held > 0 THEN 1 END),
	coalesce(sum(leased), 0), coalesce(sum(1 - leased), 0),
	count(CASE WHEN pending = 1 AND dead > 0 THEN 1 END),`
