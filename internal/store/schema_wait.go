package store

import (
	"cmp"
	"database/sql"
	"fmt"
	"strings"
	"time"

	"github.com/gorm-outbox/outbox/internal/dbconn"
	"gorm.io/gorm"
)

// A migration can wait for another session for good: a backup holds its snapshot for hours, and a
// replica may wait for a lock that this process holds on another connection, which is a cycle that
// the server cannot see. Each step of a migration therefore keeps track of its waiting, says which
// sessions cause it, and gives up at a limit. Time in which another migration works does not count.

const (
	// startPatience limits the waiting of one step when an application starts on PostgreSQL.
	startPatience = time.Minute
	// lockPatience limits the waiting of one step on the other engines.
	lockPatience = 10 * time.Minute

	firstNotice = 3 * time.Second  // how long a step waits before it says so
	nextNotice  = 30 * time.Second // and how often it repeats that
)

// Patience says how a migration waits for other sessions.
type Patience struct {
	// Starting means that an application's start depends on the migration. Otherwise only the
	// context limits the waiting on PostgreSQL.
	Starting bool
	// Notice is called now and then during a long wait. It must not be nil.
	Notice func(step, sessions string)
}

// wait is the waiting of one step of a migration.
type wait struct {
	step   string        // what waits, as in "build the index outbox_ordered"
	limit  time.Duration // zero means none
	notice func(step, sessions string)

	last     time.Time     // when the step began, or last looked at the other sessions
	waited   time.Duration // for any session
	counted  time.Duration // the part of waited that counts toward the limit
	noticeAt time.Duration // the value of waited at which the next notice is due
	since    map[string]time.Time
}

func (s *Store) newWait(p Patience, step string) *wait {
	w := &wait{step: step, notice: p.Notice, last: time.Now(), noticeAt: firstNotice}
	if _, isPostgres := s.engine.(postgres); !isPostgres {
		w.limit = lockPatience
	} else if p.Starting {
		w.limit = startPatience
	}
	return w
}

// note records that the step has waited for these sessions since the last call, or for an unknown
// one if there are none. It returns an error once the step has waited for too long.
func (w *wait) note(found []rival) error {
	elapsed := w.skip()
	w.waited += elapsed
	if migrating := working(found); migrating != nil {
		found = migrating
	} else {
		w.counted += elapsed
	}
	found = w.longest(found)
	if w.limit > 0 && w.counted >= w.limit {
		return w.tooLong(found)
	}
	if w.waited >= w.noticeAt {
		w.notice(w.step, describeRivals(found))
		w.noticeAt = w.waited + nextNotice
	}
	return nil
}

// tooLong returns the error of a step that gives up.
func (w *wait) tooLong(found []rival) error {
	return fmt.Errorf("cannot %s after waiting %s for %s; start again when that has finished, or "+
		"run \"outbox migrate\" before the deploy", w.step, w.limit, describeRivals(found))
}

// skip returns the time since the last call of note or skip, which then no longer counts.
func (w *wait) skip() time.Duration {
	before := w.last
	w.last = time.Now()
	return w.last.Sub(before)
}

// longest returns the sessions that have been in the way the longest. The others are mostly short
// transactions, which happen to use the table at the moment.
func (w *wait) longest(found []rival) (longest []rival) {
	since, earliest := map[string]time.Time{}, w.last
	for _, r := range found {
		since[r.transaction] = cmp.Or(w.since[r.transaction], w.last)
		if since[r.transaction].Before(earliest) {
			earliest, longest = since[r.transaction], nil
		}
		if since[r.transaction].Equal(earliest) {
			longest = append(longest, r)
		}
	}
	w.since = since
	return longest
}

// rival is a PostgreSQL session for which a migration waits. It has no SQL, which could contain the
// application's data.
type rival struct {
	pid         int    // zero for a prepared transaction
	transaction string // tells the transaction from later ones of its session
	application string
	age         sql.NullInt64 // of the transaction, in seconds, if the role may see it
	working     bool          // it builds an index or migrates, and waits for nobody
}

func working(all []rival) (found []rival) {
	for _, r := range all {
		if r.working {
			found = append(found, r)
		}
	}
	return found
}

func (r rival) String() string {
	if r.pid == 0 {
		return "a prepared transaction"
	}
	var details []string
	if r.application != "" {
		details = append(details, fmt.Sprintf("application %q", r.application))
	}
	if r.age.Valid {
		age := time.Duration(r.age.Int64) * time.Second
		details = append(details, "transaction open for "+age.String())
	}
	if r.working {
		details = append(details, "migrating")
	}
	if details == nil {
		return fmt.Sprintf("session %d", r.pid)
	}
	return fmt.Sprintf("session %d (%s)", r.pid, strings.Join(details, ", "))
}

// describeRivals names the first few sessions.
func describeRivals(all []rival) string {
	const named = 3
	var names []string
	for _, r := range all[:min(len(all), named)] {
		names = append(names, r.String())
	}
	if len(all) > named {
		names = append(names, fmt.Sprintf("%d more", len(all)-named))
	}
	return cmp.Or(strings.Join(names, " and "), "another session, such as a backup or a migration")
}

// findRivals runs one of the queries for rivals.
func findRivals(on direct, query string, args ...any) (found []rival, err error) {
	err = on.collect(func(rows *sql.Rows) error {
		var r rival
		err := rows.Scan(&r.pid, &r.transaction, &r.application, &r.age, &r.working)
		found = append(found, r)
		return err
	}, query, args...)
	return found, err
}

// tableRivals returns the sessions that keep a migration from locking a table. It returns none on
// other engines than PostgreSQL, or if the role may not see them.
func (s *Store) tableRivals(db *gorm.DB, table string) (found []rival) {
	if _, isPostgres := s.engine.(postgres); !isPostgres {
		return nil
	}
	look := func() (err error) {
		found, err = findRivals(directly(db), selectTableRivals, s.engine.quote(table))
		return err
	}
	if dbconn.InTransaction(db.Statement.ConnPool) {
		_ = dbconn.Savepoint(db, look) // a refusal would abort the transaction
	} else {
		_ = look()
	}
	return found
}
