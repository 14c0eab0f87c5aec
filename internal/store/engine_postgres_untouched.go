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

// postgresUntouched is true if nobody has locked or changed this version of the record r. A lock is
// stored in the system column xmax. A claim leaves its own there, which ended with its commit.
//
// Another transaction can still lock the record between this check and the write. The timeout then
// ends the wait, and the statement with it. That transaction can only begin to wait for this one
// afterwards, so the timeout comes long before its check for a deadlock, which by default takes a
// second. A much shorter timeout would also end the ordinary waits for the table's file to grow.
const postgresUntouched = `(r.xmax = r.xmin OR r.xmax = '0')
	AND (SELECT set_config('lock_timeout', '100ms', true)) IS NOT NULL`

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

// mayWriteUntouched reports whether these statements suit the table and the handle. A view has no
// system columns, and Citus does not pass settings on; neither has a file on this server. In a
// transaction, the timeout would outlast the statement, and an error would abort everything.
func (s *Store) mayWriteUntouched(db *gorm.DB) bool {
	return s.hasFile.Load() && !s.refusesUntouched.Load() &&
		!dbconn.InTransaction(db.Statement.ConnPool)
}

// writeUntouched writes the sorted outcomes whose records are untouched. It returns their IDs, and
// the other outcomes. If the statement has timed out or is refused, those are all of them.
func (s *Store) writeUntouched(
	db *gorm.DB, how outcomeWrite, sent []*Outcome,
) (written []int64, rest []*Outcome, err error) {
	st := when(how.delete, deleteUntouchedSent, recordUntouchedSent)
	written, err = st.bind(s, sentParamsOf(how, sent)).ids(db)
	switch {
	case dbconn.RefusesSchema(err): // for example, the role may read only named columns
		s.refusesUntouched.Store(true)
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
