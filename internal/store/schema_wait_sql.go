package store

// These queries return the fields of rival, oldest transaction first. They take the quoted name of
// a table in $1, and wait for no lock. Every role may see the locks and the snapshots of all
// sessions, but only a privileged one sees the state and the age of another role's.

// selectBuildRivals returns the sessions that build or drop an index of the table, or the ones for
// which those wait.
const selectBuildRivals = withLocks + `, involved AS (
	SELECT pid, mode = 'ShareUpdateExclusiveLock' AS migrates FROM locks
	WHERE here AND relation = to_regclass($1) AND (mode = 'ShareUpdateExclusiveLock'
		OR pid IN (SELECT pid FROM pg_stat_progress_create_index))
)` + rivalsOfInvolved

// selectTableRivals returns the sessions that use the table or have the lock of withMigrationLock,
// or the ones for which those wait.
const selectTableRivals = withLocks + `, involved AS (
	SELECT pid, locktype = 'advisory' OR mode = 'ShareUpdateExclusiveLock' AS migrates FROM locks
	WHERE here AND (relation = to_regclass($1) OR locktype = 'advisory' AND objsubid = 1
		AND CAST(classid AS bigint) << 32 | CAST(objid AS bigint) = ` + migrationLock + `)
)` + rivalsOfInvolved

// selectSnapshots returns the sessions for whose snapshots a concurrent build would wait if it
// began now. It waits for no vacuum, and not for most other builds. It takes no parameter.
const selectSnapshots = withLocks + `, rivals AS (
	SELECT pid, false AS working FROM pg_stat_activity
	WHERE datname = current_database() AND backend_xmin IS NOT NULL AND usesysid IS NOT NULL
		AND pid IN (SELECT pid FROM locks) AND pid NOT IN (` + vacuums + `)
		AND pid NOT IN (SELECT pid FROM pg_stat_progress_create_index)
)` + rivalFields

const vacuums = `SELECT pid FROM pg_stat_progress_vacuum`

// withLocks reads the locks of the other sessions once. pg_blocking_pids reports a prepared
// transaction as 0.
const withLocks = `
WITH locks AS (
	SELECT coalesce(pid, 0) AS pid, virtualtransaction, locktype, mode, relation, classid, objid, objsubid,
		database = (SELECT oid FROM pg_database WHERE datname = current_database()) AS here
	FROM pg_locks WHERE pid IS DISTINCT FROM pg_backend_pid()
)`

// rivalsOfInvolved replaces each involved session that waits by those for which it waits. A
// concurrent drop, and a build on a worker node of Citus, are not in the progress view, so a
// session also counts as working if it is active and has the lock of a migration.
const rivalsOfInvolved = `, sessions AS (
	SELECT pid, bool_or(migrates) AS migrates, pg_blocking_pids(pid) AS blockers FROM involved GROUP BY pid
), rivals AS (
	SELECT s.pid, s.pid IN (SELECT pid FROM pg_stat_progress_create_index)
		OR s.migrates AND a.state = 'active' AND a.usesysid IS NOT NULL AND s.pid NOT IN (` + vacuums + `) AS working
	FROM sessions AS s LEFT JOIN pg_stat_activity AS a USING (pid) WHERE cardinality(blockers) = 0
	UNION
	SELECT blocker, false FROM sessions, unnest(blockers) AS blocker
	WHERE blocker NOT IN (SELECT pid FROM sessions) AND blocker <> pg_backend_pid()
)` + rivalFields

const rivalFields = `
SELECT r.pid, coalesce((SELECT min(virtualtransaction) FROM locks WHERE pid = r.pid), ''),
	coalesce(a.application_name, ''), CAST(extract(epoch FROM clock_timestamp() - a.xact_start) AS bigint),
	coalesce(r.working, false)
FROM rivals AS r LEFT JOIN pg_stat_activity AS a USING (pid) ORDER BY a.xact_start, r.pid`
