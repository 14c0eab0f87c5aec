package store

import (
	"cmp"

	"gorm.io/gorm"
)

var mysqlClaims = map[query]string{
	claimSQL:        mysqlClaim,
	claimIDsSQL:     mysqlClaimIDs,
	claimOrderedSQL: mysqlWalkKeys,
	freeKeysSQL:     mysqlFreeKeys,
	firstOfKeysSQL:  mysqlFirstOfKeys,
	lockRunsSQL:     mysqlLockRuns,
	scheduledSQL:    mysqlScheduled,
	claimFairSQL:    mysqlWalkTenants,
	tenantsSQL:      mysqlTenants,
	lockShareSQL:    mysqlLockShare,
	lockTenantsSQL:  mysqlLockTenants,
	leaseSQL:        mysqlLease,
	closeSQL:        mysqlClose,
	recentKeysSQL:   mysqlRecentKeys,
	anyDueSQL:       anyDue(" FORCE INDEX ({due index})"),
}

// fragments has no {lease}, because an UPDATE cannot return rows. A claim locks records, and then
// writes them with mysqlLease and mysqlClose.
func (mysql) fragments(v variant) []string {
	return []string{
		"{claimed}", mysqlClaimed,
		"{topic is free}", `NOT EXISTS (
			SELECT 1 FROM {lanes} AS l WHERE l.topic = @topic AND l.tenant_id = '' AND ` + laneIsHeld + `)`,
		"{held tenants}", `(
			SELECT l.tenant_id FROM {lanes} AS l WHERE l.topic = @topic AND l.tenant_id <> '' AND ` + laneIsHeld + `)`,
		"{unless type held}", when(v.types, ` AND NOT EXISTS (SELECT 1 FROM (
			SELECT topic AS lane_topic, tenant_id AS lane_type, paused_until AS lane_until FROM {lanes}) AS y
		WHERE lane_topic = concat(topic, '`+typeMark+`') AND lane_type = type AND lane_until > {now})`, ``),
		"{next key}", `@operator @after` + when(v.keys, ` AND open_key IN @keys`, ``),
	}
}

func (mysql) openKey() string { return "open_key" }

func (m mysql) claim(c claiming, statement query) ([]*Claim, error) {
	return m.lockAndLease(c, func(c claiming) ([]*Claim, error) { return c.scan(statement) })
}

// lockAndLease runs the transaction of a claim: lock returns locked records, which are then leased
// or closed.
//
// A node of a cluster can end a transaction whose locks another node needs. If the driver does not
// learn of it, the next statement runs without a transaction. It then finds fewer records, and the
// claim is repeated.
func (m mysql) lockAndLease(
	c claiming, lock func(claiming) ([]*Claim, error),
) (claims []*Claim, err error) {
	err = m.chunk(c.db, func(tx *gorm.DB) error {
		c := c
		c.db = tx
		if claims, err = lock(c); err != nil {
			return err
		}
		var live, closed []int64
		for _, claim := range claims {
			if claim.Closed == "" {
				live = append(live, claim.ID)
			} else {
				closed = append(closed, claim.ID)
			}
		}
		if c.ids = live; len(c.ids) > 0 {
			leased := tx.Exec(c.text(leaseSQL), c.params())
			if leased.Error != nil || int(leased.RowsAffected) < len(c.ids) {
				return cmp.Or(leased.Error, errLocksLost)
			}
		}
		if c.ids = closed; len(c.ids) > 0 {
			return tx.Exec(c.text(closeSQL), c.params()).Error
		}
		return nil
	})
	return claims, err
}

// mysqlClaimed is the {claimed} of every claim: the columns of records as they will be after it.
const mysqlClaimed = `id, CASE WHEN {live} THEN NULL WHEN {late} THEN 'expired' ELSE 'failed' END, concat({tenant}), type,
	recipient, payload, headers, message_id, ` + keyForProvider + `, attempts + {live}, max_attempts, CAST(due_at AS CHAR),
	CAST(created_at AS CHAR), TIMESTAMPDIFF(MICROSECOND, {now}, expires_at),
	CAST(CASE WHEN status = 'processing' THEN coalesce(unknown_since, updated_at) ELSE unknown_since END AS CHAR),
	CASE WHEN status = 'processing' THEN coalesce(lease_owner, '') END,
	ordering_key, history, CASE WHEN history IS NOT NULL THEN CAST({now} AS CHAR) END`

// A value that is compared with a column becomes a string through concat. CAST would give it the
// collation of the connection, which may conflict with that of the column.

// mysqlClaim locks the oldest due records. The claim index has finished records, and records with
// ordering keys, behind the others, so that a claim never reads them.
const mysqlClaim = `
SELECT {claimed}
FROM {table} FORCE INDEX ({due index})
WHERE topic = @topic AND ordering_key IS NULL AND sent_at IS NULL AND dead_at IS NULL
	AND due_at <= {now}{before until}
	AND (leased_until IS NULL OR leased_until <= {now}) AND due_at >= @from
	AND {topic is free} AND concat({tenant}) NOT IN {held tenants}{unless type held}
ORDER BY due_at, id LIMIT @limit @locking`

// mysqlClaimIDs locks the records with these ids.
const mysqlClaimIDs = `
SELECT {claimed}
FROM {table} FORCE INDEX (PRIMARY)
WHERE id IN @ids{before until} AND status IN ('pending', 'processing') AND (leased_until IS NULL OR leased_until <= {now})
@locking`

// mysqlExpiredLease records the attempt of a worker whose lease has expired; see mysqlRecord. It
// must come before any assignment to the columns that it reads.
const mysqlExpiredLease = `
	history = CASE WHEN status <> 'processing' THEN history ELSE JSON_ARRAY_APPEND(
		CASE WHEN JSON_VALID(history) THEN CASE WHEN JSON_TYPE(history) <> 'ARRAY' THEN '[]'
		WHEN JSON_LENGTH(history) < 8 THEN history ELSE JSON_REMOVE(history, '$[0]') COLLATE utf8mb4_bin END ELSE '[]' END,
		'$', JSON_OBJECT('at', concat(replace({now}, ' ', 'T'), 'Z'), 'attempt', attempts, 'status', status,
		'category', 'lease_expired', 'code', 'lease_expired', 'owner', lease_owner)) COLLATE utf8mb4_bin END,
	unknown_since = CASE WHEN status = 'processing' THEN coalesce(unknown_since, updated_at) ELSE unknown_since END,`

// mysqlLease leases locked records.
const mysqlLease = `
UPDATE {table} FORCE INDEX (PRIMARY) SET` + mysqlExpiredLease + `
	status = 'processing',
	lease_token = @token,
	lease_owner = @owner,
	leased_until = {now} + INTERVAL @lease MICROSECOND,
	attempts = attempts + 1,
	due_before_hold = NULL,
	updated_at = {now}
WHERE id IN @ids AND sent_at IS NULL AND dead_at IS NULL AND (leased_until IS NULL OR leased_until <= {now})`

// mysqlClose closes locked records that have expired or have no attempts left.
const mysqlClose = `
UPDATE {table} FORCE INDEX (PRIMARY) SET` + mysqlExpiredLease + `
	blocks_key = CASE WHEN {late} THEN NULL WHEN @blocks THEN true END,
	last_error_text = CASE WHEN {late} THEN last_error_text END,
	last_error_category = CASE WHEN {late} THEN last_error_category
		WHEN status = 'processing' THEN {unanswered} ELSE 'attempts_exhausted' END,
	last_error_code = CASE WHEN {late} THEN last_error_code
		WHEN status = 'processing' THEN 'lease_expired' ELSE 'attempts_exhausted' END,
	status = CASE WHEN {late} THEN 'expired' ELSE 'failed' END,
	lease_token = NULL,
	lease_owner = NULL,
	leased_until = NULL,
	dead_at = {now},
	due_before_hold = NULL,
	failing_since = NULL,
	updated_at = {now}
WHERE id IN @ids AND sent_at IS NULL AND dead_at IS NULL AND (leased_until IS NULL OR leased_until <= {now})`

// The statements of an ordered claim, in the order in which claimOrdered runs them.
const (
	// mysqlWalkKeys reads a part of the index. @operator is >= or >.
	mysqlWalkKeys = `
SELECT open_key, id FROM {table} FORCE INDEX ({order index})
WHERE topic = @topic AND open_key {next key} ORDER BY open_key, id LIMIT @size`

	// mysqlFreeKeys selects those of the keys' first records that can be claimed.
	mysqlFreeKeys = `
SELECT id FROM {table} FORCE INDEX (PRIMARY)
WHERE id IN @ids AND sent_at IS NULL AND dead_at IS NULL AND due_at <= {now}
	AND (leased_until IS NULL OR leased_until <= {now})
	AND {topic is free} AND concat({tenant}) NOT IN {held tenants}{unless type held}`

	// mysqlFirstOfKeys selects the records that are still the first of their keys.
	mysqlFirstOfKeys = `
SELECT f.id FROM {table} AS f FORCE INDEX (PRIMARY)
WHERE f.id IN @ids AND f.id = (
	SELECT r.id FROM {table} AS r FORCE INDEX ({order index})
	WHERE r.topic = f.topic AND r.open_key = f.open_key ORDER BY r.id LIMIT 1)`

	// mysqlLockRuns locks all records of the runs, and also returns whether each is due and leased.
	mysqlLockRuns = `
SELECT {claimed},
	dead_at IS NULL AND due_at <= {now} AND concat({tenant}) NOT IN {held tenants}{unless type held},
	coalesce(leased_until > {now}, 0)
FROM {table} FORCE INDEX (PRIMARY)
WHERE id IN @ids AND open_key IS NOT NULL @locking`

	// mysqlScheduled selects the records that are not due yet or were withdrawn, without a lock.
	mysqlScheduled = `
SELECT id FROM {table} FORCE INDEX (PRIMARY)
WHERE id IN @ids AND (status = 'pending' AND due_at > {now} OR blocks_key = false)`
)

// The statements of a fair claim, in the order in which claimFair runs them.
const (
	// mysqlWalkTenants reads a part of the index. @operator is >= or >.
	mysqlWalkTenants = `
SELECT concat({tenant}), CASE WHEN due_at <= {now} THEN id END FROM {table} FORCE INDEX ({claim index})
WHERE topic = @topic AND ordering_key IS NULL AND sent_at IS NULL AND dead_at IS NULL AND {tenant} @operator @after
ORDER BY {tenant}, due_at, id LIMIT @size`

	mysqlTenants = `
SELECT concat({tenant}) FROM {table} FORCE INDEX ({claim index})
WHERE topic = ? AND ` + unordered + ` AND {tenant} ? ?
ORDER BY {tenant} LIMIT ?`

	// mysqlLockShare locks the share of one tenant.
	mysqlLockShare = `
SELECT id FROM {table} FORCE INDEX ({claim index})
WHERE topic = @topic AND ordering_key IS NULL AND sent_at IS NULL AND dead_at IS NULL AND {tenant} = @tenant
	AND due_at <= {now} AND (leased_until IS NULL OR leased_until <= {now})
	AND @tenant NOT IN {held tenants}{unless type held}
ORDER BY due_at, id LIMIT @share @locking`

	// mysqlLockTenants locks the records of all shares.
	mysqlLockTenants = `
SELECT {claimed}
FROM {table} FORCE INDEX (PRIMARY)
WHERE id IN @ids AND sent_at IS NULL AND dead_at IS NULL AND due_at <= {now}
	AND (leased_until IS NULL OR leased_until <= {now})
	AND {topic is free} AND concat({tenant}) NOT IN {held tenants}{unless type held}
@locking`
)

// mysqlRecentKeys is the query of RecentKeys.
const mysqlRecentKeys = `
WITH recent AS (
	SELECT ordering_key FROM {table} FORCE INDEX ({recent index})
	WHERE topic = @topic AND ordering_key IS NOT NULL AND sent_at IS NULL AND dead_at IS NULL
		AND due_at > ({now} + INTERVAL @within MICROSECOND)
		AND due_at <= {now} AND (leased_until IS NULL OR leased_until <= {now})
	ORDER BY due_at DESC LIMIT 100
)
SELECT ordering_key FROM recent`
