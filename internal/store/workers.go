package store

import (
	"crypto/sha256"
	"database/sql"
	"encoding/hex"
	"encoding/json"
	"slices"
	"time"

	"github.com/gorm-outbox/outbox/policy"
	"gorm.io/gorm"
)

// The modes of a processor, as it last wrote them.
const (
	ModeRunning   = "running"   // in Run
	ModeStopped   = "stopped"   // Run has returned
	ModeScheduled = "scheduled" // called by a scheduler
)

// Heartbeat is what a processor writes about itself.
type Heartbeat struct {
	Owner   string        // as in its leases
	Topics  []string      // sorted
	Version string        // of the library
	Mode    string        // such as ModeRunning
	Valid   time.Duration // how long the processor counts as alive without another heartbeat
	First   bool          // the processor has just started
}

// Worker is the last heartbeat of a processor. All times are those of the database.
type Worker struct {
	Owner      string    // as in its leases
	Topics     []string  // sorted
	Version    string    // of the library
	Mode       string    // such as ModeRunning
	Started    time.Time // first heartbeat
	Seen       time.Time // last heartbeat
	AliveUntil time.Time // when the last heartbeat expires
	Alive      bool      // it has not expired
}

// keepWorkers is how long the row of a processor stays after its last heartbeat has expired.
const keepWorkers = 7 * 24 * time.Hour

// workersColumns are the columns of the table of processors. The processors of one process have the
// same owner by default, so a hash of the topics is part of the key.
var workersColumns = []column{
	textColumn("owner", true),
	textColumn("topics_hash", true),
	{name: "topics", typ: "jsonb", notNull: true},
	textColumn("version", false),
	textColumn("mode", false),
	timeColumn("started_at", true),
	timeColumn("seen_at", true),
	timeColumn("alive_until", true),
}

// The statements about processors. They are the same for all engines.
const (
	insertWorker = `
INSERT INTO {workers} (owner, topics_hash, topics, version, mode, started_at, seen_at, alive_until)
VALUES (?, ?, ?, ?, ?, {now}, {now}, {now+?})`

	tidyWorkers = `
DELETE FROM {workers} WHERE alive_until < {now+?} OR topics_hash = ? AND mode <> 'running' AND alive_until <= {now}`

	selectWorkers = `
WITH w AS (SELECT owner, topics_hash, topics, version, mode, started_at, seen_at, alive_until FROM {workers})
SELECT owner, topics, version, mode, {started_at}, {seen_at}, {alive_until},
	CASE WHEN alive_until > {now} THEN 1 ELSE 0 END
FROM w ORDER BY owner, topics_hash`

	// Operators also change updated_at, so it only counts while a record is claimed.
	lastAttempts = `
WITH newest AS (SELECT topic, status, sent_at, dead_at, updated_at FROM {table} ORDER BY id DESC LIMIT ?),
attempts AS (
	SELECT topic, CASE WHEN status = 'processing' THEN updated_at
		WHEN status IN ('rejected', 'failed', 'expired') THEN dead_at ELSE sent_at END AS seen_at FROM newest
	UNION ALL
	SELECT topic, refilled_at FROM {lanes}
), latest AS (SELECT topic, max(seen_at) AS seen_at FROM attempts GROUP BY topic)
SELECT topic, {seen_at} FROM latest`

	newestSent = `
WITH newest AS (SELECT id, sent_at FROM {table} ORDER BY id DESC LIMIT ?)
SELECT count(sent_at), count(*), coalesce(max(id), 0) FROM newest`

	lastMinutes = `WITH m AS (SELECT topic, max(minute) AS minute FROM {minutes} GROUP BY topic) SELECT * FROM m`
)

// workers returns a query of the table of processors.
func (s *Store) workers(db *gorm.DB) *gorm.DB {
	return Session(db.Statement.Context, db).Set(onPrimary, struct{}{}).
		Table(s.options.Table + "_workers")
}

// after returns the expression for the database's time plus d.
func (s *Store) after(d time.Duration) any { return gorm.Expr(s.sql[afterTerm], d.Microseconds()) }

// Beat writes a heartbeat. Renewing a row takes one statement.
func (s *Store) Beat(db *gorm.DB, h Heartbeat) error {
	topics, err := json.Marshal(h.Topics)
	if err != nil {
		return err
	}
	sum := sha256.Sum256(topics)
	hash := hex.EncodeToString(sum[:8])
	now := gorm.Expr(s.engine.now())
	row := map[string]any{
		"version": h.Version, "mode": h.Mode, "seen_at": now, "alive_until": s.after(h.Valid),
	}
	if h.First {
		row["started_at"] = now
	}
	renewed := s.workers(db).Where("owner = ? AND topics_hash = ?", h.Owner, hash).
		UpdateColumns(row)
	if renewed.Error != nil || renewed.RowsAffected > 0 {
		return renewed.Error
	}
	err = s.workers(db).Exec(s.sql[insertWorkerSQL], h.Owner, hash, s.cast(string(topics), "jsonb"),
		h.Version, h.Mode, h.Valid.Microseconds()).Error
	if err != nil {
		return err
	}
	// Each deployment and each run of a cron job has a new owner, which replaces those that ended
	// in an orderly way. Dead ones stay for an operator to see.
	return s.workers(db).Exec(s.sql[tidyWorkersSQL], -keepWorkers.Microseconds(), hash).Error
}

// Workers returns the last heartbeat of each processor, sorted by owner.
func (s *Store) Workers(db *gorm.DB) (found []Worker, err error) {
	err = collect(Session(db.Statement.Context, db), func(rows *sql.Rows) error {
		var w Worker
		var topics any
		var started, seen, until instant
		err := rows.Scan(&w.Owner, &topics, &w.Version, &w.Mode, &started, &seen, &until, &w.Alive)
		if err != nil {
			return err
		}
		w.Started = started.UTC()
		w.Seen = seen.UTC()
		w.AliveUntil = until.UTC()
		err = json.Unmarshal(bytesOf(topics), &w.Topics)
		found = append(found, w)
		return err
	}, s.sql[workersSQL])
	return found, err
}

// Leases is the number of valid leases that an owner holds in a topic.
type Leases struct {
	Owner string // of the leases
	Topic string // of the records
	Count int64  // at least one
}

// Leases counts the valid leases. No index has them, so it reads all unfinished records.
func (s *Store) Leases(db *gorm.DB) (found []Leases, err error) {
	db = Session(db.Statement.Context, db)
	for topicsSQL, kind := range map[query]string{
		unfinishedTopicsSQL: unordered, orderedTopicsSQL: s.sql[orderedTerm],
	} {
		topics, err := collectTexts(db, s.sql[topicsSQL])
		if err != nil {
			return nil, err
		}
		rows, err := s.where(db, []condition{
			{kind + " AND topic IN ?", []any{topics}},
			{"status = ? AND leased_until > " + s.engine.now(), []any{policy.StatusProcessing}},
		}).Select("coalesce(lease_owner, ''), topic, count(*)").Group("lease_owner, topic").Rows()
		err = scanAll(rows, err, func(rows *sql.Rows) error {
			var l Leases
			err := rows.Scan(&l.Owner, &l.Topic, &l.Count)
			found = append(found, l)
			return err
		})
		if err != nil {
			return nil, err
		}
	}
	return found, nil
}

// Service says who delivers a topic.
type Service struct {
	Alive      bool      // a processor with the topic has a valid heartbeat
	Unserved   bool      // none has, and no processor without a heartbeat was the last to serve it
	LastServed time.Time // latest heartbeat or attempt; zero: none is known, or Alive is set
	// After is how long a message must be due before Unserved means that nobody will claim it.
	After time.Duration
}

// unservedAfter is how long a message must be due before its topic can count as unserved. By then a
// running processor without a heartbeat would have claimed it.
const unservedAfter = time.Minute

// ScheduledFor is how long a scheduled run counts as serving its topics.
const ScheduledFor = 15 * time.Minute

// attemptsAmong is the number of newest records in which Services looks for attempts.
const attemptsAmong = 10_000

// Services returns who delivers each of these topics.
//
// Processors of earlier releases, and those that may not write the table of workers, have no
// heartbeat. An attempt after all heartbeats have expired reveals them, and nothing is known about
// such a topic. The same is true of all topics if this role may not read the table.
//
// With DeleteSent, a scheduled processor without a heartbeat leaves no trace. Unless a processor of
// the topic has died, such a table therefore gets the time that a scheduled run counts for.
func (s *Store) Services(db *gorm.DB, topics []string) (map[string]Service, error) {
	services := map[string]Service{}
	var workers []Worker
	err := optional(db, func(db *gorm.DB) (err error) {
		workers, err = s.Workers(db)
		return err
	})
	known := err == nil
	var attempts map[string]time.Time
	var traceless bool
	for _, topic := range topics {
		service := Service{After: unservedAfter}
		died := false
		var expired time.Time
		for _, w := range workers {
			if slices.Contains(w.Topics, topic) {
				service.Alive = service.Alive || w.Alive
				service.LastServed = latest(service.LastServed, w.Seen)
				died = died || w.Mode == ModeRunning
				expired = latest(expired, w.AliveUntil)
			}
		}
		if service.Alive {
			services[topic] = Service{Alive: true}
			continue
		}
		if attempts == nil {
			if attempts, err = s.lastAttempts(db); err != nil {
				return nil, err
			}
			if traceless, err = s.deletesSent(db); err != nil {
				return nil, err
			}
		}
		if traceless && !died {
			service.After = ScheduledFor
		}
		service.Unserved = known && !attempts[topic].After(expired)
		service.LastServed = latest(service.LastServed, attempts[topic])
		services[topic] = service
	}
	return services, nil
}

// deletesSent reports whether the table looks like one with DeleteSent: records are missing, and
// none of the newest is sent. The command does not know the options of the application.
func (s *Store) deletesSent(db *gorm.DB) (bool, error) {
	var sent, all, last int64
	err := collectRow(Session(db.Statement.Context, db), s.sql[newestSentSQL],
		[]any{attemptsAmong}, &sent, &all, &last)
	return sent == 0 && last > all, err
}

// lastAttempts returns when each topic was last attempted, as far as the newest records, the token
// buckets and the counts by minute show. The role may lack the privilege to read the counts.
func (s *Store) lastAttempts(db *gorm.DB) (map[string]time.Time, error) {
	db = Session(db.Statement.Context, db)
	last := map[string]time.Time{}
	err := collect(db, func(rows *sql.Rows) error {
		var topic string
		var at storedTime
		err := rows.Scan(&topic, &at)
		last[topic] = at.UTC()
		return err
	}, s.sql[lastAttemptsSQL], attemptsAmong)
	if err != nil {
		return nil, err
	}
	_ = optional(db, func(db *gorm.DB) error {
		return collect(db, func(rows *sql.Rows) error {
			var topic string
			var minute int64
			err := rows.Scan(&topic, &minute)
			last[topic] = latest(last[topic], time.Unix(60*minute, 0).UTC())
			return err
		}, s.sql[lastMinutesSQL])
	})
	return last, nil
}

// optional runs a read that may fail. In a transaction it uses a savepoint, because PostgreSQL
// would otherwise abort the caller's transaction.
func optional(db *gorm.DB, read func(db *gorm.DB) error) error {
	db = Session(db.Statement.Context, db)
	if InTransaction(db.Statement.ConnPool) {
		return db.Transaction(read)
	}
	return read(db)
}

func latest(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}
