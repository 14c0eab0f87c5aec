package store

// claimShares claims up to @run due records of each tenant from @after on, and returns the columns
// of claimRow. It visits at most 1000 tenants, so that it stays short if many have nothing due.
var claimShares = define[claimParams]("claimShares", texts{
	postgres: postgresClaimShares(postgresInFairIndex),

	sqlite: `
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
UPDATE {table} SET ` + sqliteLease + `
WHERE id IN (SELECT id FROM near ORDER BY tenant, due_at, id LIMIT @limit)
RETURNING ` + sqliteClaimed,
})

// claimSharesOfPartitions is the fair claim for a partitioned table. It leaves out the term
// postgresInFairIndex, whose estimated cost would grow with each partition.
var claimSharesOfPartitions = define[claimParams]("claimSharesOfPartitions", texts{
	postgres: postgresClaimShares(""),
})

// postgresClaimShares returns the fair claim, with a further term for the query of one tenant's
// share. The claim returns one more column, in which one row has the tenant of the next claim.
func postgresClaimShares(inFairIndex string) string {
	return `
WITH RECURSIVE walk(tenant, ids, taken, tenants) AS (
	SELECT (SELECT o.{tenant} FROM {table} AS o{first rows}
		WHERE o.topic = @topic AND ordering_key IS NULL AND sent_at IS NULL AND dead_at IS NULL
			AND o.{tenant} >= CAST(@after AS {tenant type}) ORDER BY o.{tenant} LIMIT 1),
		CAST(NULL AS bigint[]), 0, 0
	UNION ALL
	SELECT (SELECT o.{tenant} FROM {table} AS o{first rows}
		WHERE o.topic = @topic AND ordering_key IS NULL AND sent_at IS NULL AND dead_at IS NULL
			AND o.{tenant} > w.tenant ORDER BY o.{tenant} LIMIT 1),
		r.ids, w.taken + coalesce(cardinality(r.ids), 0), w.tenants + 1
	FROM walk AS w
	CROSS JOIN LATERAL (
		SELECT (array_agg(l.id))[1:CAST(@limit AS integer) - w.taken] AS ids FROM (
			SELECT o.id FROM {table} AS o{first rows}
			WHERE {topic is free} AND w.tenant NOT IN {held tenants}{unless type held}
				AND o.topic = @topic AND o.{tenant} = w.tenant
				AND ordering_key IS NULL AND sent_at IS NULL AND dead_at IS NULL` + inFairIndex + `
				AND due_at <= {now} AND (leased_until IS NULL OR leased_until <= {now})
			ORDER BY o.due_at, o.id LIMIT @run @locking) AS l) AS r
	WHERE w.tenant IS NOT NULL AND w.taken < CAST(@limit AS integer) AND w.tenants < 1000
), wanted AS MATERIALIZED (
	SELECT unnest(ids) AS id FROM walk
)
UPDATE {table} SET ` + postgresLease + `
WHERE id = ANY(ARRAY(SELECT id FROM wanted))
RETURNING ` + postgresClaimed + `,
	CASE WHEN id = (SELECT id FROM wanted LIMIT 1) THEN (
		SELECT CAST(tenant AS text) FROM walk ORDER BY tenants DESC LIMIT 1) END`
}

// skipIdleTenants returns the tenant at which a walk continues if a claim has found nothing in 1000
// tenants, or an empty string at the end of the index. It skips the tenants that have nothing due,
// and reads at most 20,000 records.
var skipIdleTenants = define[claimParams]("skipIdleTenants", texts{
	postgres: nextDueTenant,
	// The first part gives the result the type of the column; see tenantText.
	sqlite: `SELECT {tenant} FROM {table} WHERE false UNION ALL SELECT (` + nextDueTenant + `)`,
})

const nextDueTenant = `
WITH RECURSIVE tenants(tenant, n) AS (
	SELECT (SELECT r.{tenant} FROM {table} AS r{first rows}
		WHERE r.topic = @topic AND r.{tenant} >= CAST(@after AS {tenant type})
			AND ordering_key IS NULL AND sent_at IS NULL AND dead_at IS NULL
		ORDER BY r.{tenant} LIMIT 1), 0
	UNION ALL
	SELECT (SELECT r.{tenant} FROM {table} AS r{first rows}
		WHERE r.topic = @topic AND r.{tenant} > tenants.tenant
			AND ordering_key IS NULL AND sent_at IS NULL AND dead_at IS NULL
		ORDER BY r.{tenant} LIMIT 1), n + 1
	FROM tenants WHERE tenant IS NOT NULL AND n < 1000
), near AS MATERIALIZED (
	SELECT r.{tenant} AS tenant,
		CASE WHEN r.dead_at IS NULL AND r.due_at <= {now} AND (r.leased_until IS NULL OR r.leased_until <= {now})
		THEN 1 ELSE 0 END AS due
	FROM {table} AS r{first rows}
	WHERE (SELECT tenant FROM tenants WHERE n = 1000) IS NOT NULL
		AND r.topic = @topic AND r.{tenant} >= (SELECT tenant FROM tenants WHERE n = 1000)
		AND ordering_key IS NULL AND sent_at IS NULL AND dead_at IS NULL
	ORDER BY r.{tenant}, r.due_at, r.id LIMIT 20000
)
SELECT coalesce(CAST(coalesce((SELECT tenant FROM near WHERE due = 1 ORDER BY tenant LIMIT 1),
	CASE WHEN (SELECT count(*) FROM near) = 20000 THEN (SELECT tenant FROM near ORDER BY tenant DESC LIMIT 1) END)
	AS text), '')`

// selectNextTenant returns the first tenant after those of the given records, if there is one.
var selectNextTenant = define[claimParams]("selectNextTenant", texts{
	sqlite: `
WITH claimed AS (
	SELECT max({tenant}) AS tenant FROM {table} WHERE id IN (SELECT CAST(value AS bigint) FROM json_each(@ids))
)
SELECT r.{tenant} FROM {table} AS r
WHERE r.topic = @topic AND r.{tenant} > (SELECT tenant FROM claimed)
	AND ordering_key IS NULL AND sent_at IS NULL AND dead_at IS NULL
ORDER BY r.{tenant} LIMIT 1`,
})

// MySQL needs several statements for a fair claim. mysql.claimFair runs them in this order.
var (
	// readTenants returns the tenant of each record in one part of the index, and the record's ID
	// if it is due.
	readTenants = define[claimParams]("readTenants", texts{
		mysql: `
SELECT concat({tenant}), CASE WHEN due_at <= {now} THEN id END FROM {table} FORCE INDEX ({claim index})
WHERE topic = @topic AND ordering_key IS NULL AND sent_at IS NULL AND dead_at IS NULL AND {tenant} @operator @after
ORDER BY {tenant}, due_at, id LIMIT @size`,
	})

	// lockShare locks the oldest due records of one tenant, and returns their IDs.
	lockShare = define[claimParams]("lockShare", texts{
		mysql: `
SELECT id FROM {table} FORCE INDEX ({claim index})
WHERE topic = @topic AND ordering_key IS NULL AND sent_at IS NULL AND dead_at IS NULL AND {tenant} = @tenant
	AND due_at <= {now} AND (leased_until IS NULL OR leased_until <= {now})
	AND @tenant NOT IN {held tenants}{unless type held}
ORDER BY due_at, id LIMIT @share @locking`,
	})

	// lockShares locks the records of all shares by their IDs, and returns the columns of claimRow.
	lockShares = define[claimParams]("lockShares", texts{
		mysql: `
SELECT ` + mysqlClaimed + `
FROM {table} FORCE INDEX (PRIMARY)
WHERE id IN @ids AND sent_at IS NULL AND dead_at IS NULL AND due_at <= {now}
	AND (leased_until IS NULL OR leased_until <= {now})
	AND {topic is free} AND concat({tenant}) NOT IN {held tenants}{unless type held}
@locking`,
	})
)

type tenantsParams struct {
	Topic    string
	Operator literal // how tenants are compared with After: >= or >
	After    string
	Limit    constant
}

// selectTenants returns the tenant of each record in one part of the index by tenant.
var selectTenants = define[tenantsParams]("selectTenants", texts{
	standard: `
SELECT CAST(o.{tenant} AS text) FROM {table} AS o{first rows}
WHERE topic = @topic AND ` + unordered + ` AND o.{tenant} @operator CAST(@after AS {tenant type})
ORDER BY o.{tenant} LIMIT @limit`,

	mysql: `
SELECT concat({tenant}) FROM {table} FORCE INDEX ({claim index})
WHERE topic = @topic AND ` + unordered + ` AND {tenant} @operator @after
ORDER BY {tenant} LIMIT @limit`,
})
