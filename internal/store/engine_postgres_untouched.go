package store

import (
	"slices"

	"github.com/gorm-outbox/outbox/internal/dbconn"
	"gorm.io/gorm"
)

// PostgreSQL has no UPDATE that skips locked rows. A subquery with SKIP LOCKED costs a second
// lookup and a WAL record for each message, which makes a drain a tenth slower. So a worker first
// writes the records that no other transaction has touched, which are nearly always all of them,
// and uses that subquery only for the rest.

// postgresNoHooks is true of a row of pg_class if a write to its table runs no trigger or rule. A
// trigger would run under the timeout below, and might swallow it. A rule could run twice. Foreign
// keys count as triggers, and Citus puts triggers on the tables that it manages.
const postgresNoHooks = `NOT (relhastriggers OR relhasrules OR relhassubclass)`

// selectPlain returns whether the table and the role's privileges suit the statements of this file.
var selectPlain = define[none]("selectPlain", texts{
	postgres: `
WITH c AS (SELECT oid FROM pg_class
	WHERE oid = to_regclass('{table}') AND relkind = 'r' AND ` + postgresNoHooks + `)
SELECT has_table_privilege(oid, 'SELECT')
	AND has_function_privilege(CAST('pg_catalog.set_config' AS regproc), 'EXECUTE') FROM c`,
})

// isPlain returns the result of selectPlain. The store asks until the database has answered or
// refused once. It checks the role's privileges first, because the server would log a refusal. No
// error may keep an outcome from being written, so the result is then false.
func (s *Store) isPlain(db *gorm.DB) bool {
	if known := s.plain.Load(); known != nil {
		return *known
	}
	var mayRead, plain bool
	err := selectMayReadCatalogue.row(s, db, none{}, &mayRead)
	if mayRead {
		err = selectPlain.row(s, db, none{}, &plain)
	}
	if err == nil || refused(err) {
		s.plain.Store(&plain)
	}
	return plain
}

// refused reports whether the schema, the role or the server rules out a statement.
func refused(err error) bool {
	const notSupported = "0A"
	return dbconn.RefusesSchema(err) || dbconn.SQLClass(err) == notSupported
}

// postgresUntouched is true if nobody has locked or changed this version of the record r. A lock is
// stored in the system column xmax. A claim leaves its own there, which ended with its commit.
//
// Another transaction can still lock the record between this check and the write. The timeout then
// ends the wait, and the statement with it. That transaction can only begin to wait for this one
// afterwards, so the timeout comes long before its check for a deadlock, which by default takes a
// second. A much shorter timeout would also end the ordinary waits for the table's file to grow.
//
// It is false for all records if the table has been given a trigger in the meantime, or if the
// worker runs inside the transaction of its claim, where the timeout would outlast the statement.
const postgresUntouched = `(r.xmax = r.xmin OR r.xmax = '0')
	AND (SELECT set_config('lock_timeout', '100ms', true) FROM pg_class
		WHERE oid = CAST('{table}' AS regclass) AND ` + postgresNoHooks + `
			AND pg_current_xact_id_if_assigned() IS NULL) IS NOT NULL`

// recordUntouchedSent is like recordSent, but skips the records that somebody has touched.
var recordUntouchedSent = define[sentParams]("recordUntouchedSent", texts{
	postgres: postgresSent + `
	AND r.id = ANY(ARRAY(` + postgresSentIDs + `))
	AND ` + postgresUntouched + `
RETURNING id`,
})

// deleteUntouchedSent is like deleteSent, but skips the records that somebody has touched.
var deleteUntouchedSent = define[sentParams]("deleteUntouchedSent", texts{
	postgres: `
DELETE FROM {table} AS r
WHERE ` + postgresFence + `
	AND r.id = ANY(ARRAY(` + postgresSentIDs + `))
	AND ` + postgresUntouched + `
RETURNING id`,
})

// writeUntouched writes the sorted outcomes whose records are untouched. It returns their IDs, and
// the other outcomes. Those are all of them after a timeout, or if the table is not plain.
func (s *Store) writeUntouched(
	db *gorm.DB, how outcomeWrite, sent []*Outcome,
) (written []int64, rest []*Outcome, err error) {
	if !s.isPlain(db) {
		return nil, sent, nil
	}
	st := when(how.delete, deleteUntouchedSent, recordUntouchedSent)
	written, err = st.bind(s, sentParamsOf(how, sent)).ids(db)
	switch {
	case refused(err):
		s.plain.Store(new(bool)) // the table or the role has changed
		return nil, sent, nil
	case dbconn.SQLState(err) == lockTimeout:
		return nil, sent, nil
	case err != nil || len(written) == len(sent):
		return written, nil, err
	}
	slices.Sort(written)
	return written, slices.DeleteFunc(sent, func(o *Outcome) bool {
		_, done := slices.BinarySearch(written, o.ID)
		return done
	}), nil
}
