package worker

import (
	"context"
	"errors"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/gorm-outbox/outbox/tests/internal/pgtest"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

func TestNoTransactionIsOpenDuringADelivery(t *testing.T) {
	t.Parallel()
	const application = "worker under watch"
	r := rig.New(t)
	r.Enqueue(3, outbox.Message{})
	j, gate := rig.NewJournal(t), rig.NewGate(t, rig.Accept)
	db := r.Open(
		rig.Setting("application_name", application), rig.Setting("idle_in_transaction_session_timeout", "1s"),
	)
	pool, err := db.DB()
	require.NoError(t, err)
	pool.SetMaxIdleConns(100) // so that only the server can end a session
	stop := r.Start(r.Processor(db,
		outbox.ProcessorConfig{
			Transports:   map[string]outbox.Transport{rig.Orders: j.Transport("worker", gate.Send)},
			PollInterval: 100 * time.Millisecond,
		}))
	r.Await("the deliveries have begun", func() bool { return len(j.Begun(t)) == 3 })
	pids := backends(r, application, "true")
	require.NotEmpty(t, pids)

	for range 100 { // twice the timeout for idle transactions, at least
		require.Empty(
			t,
			backends(
				r, application, "state LIKE 'idle in transaction%' OR state = 'idle' AND backend_xmin IS NOT NULL",
			),
		)
		rig.Pass(20 * time.Millisecond)
	}

	gate.Open()
	r.Await("sent", func() bool { return r.Count("status = 'sent' AND attempts = 1") == 3 })
	require.Subset(t, backends(r, application, "true"), pids, "no backend was killed")
	stop()
	require.Len(t, j.Events(t), 6)
}

// backends returns the process ids of the sessions of an application that fulfil a condition.
func backends(r *rig.Rig, application, where string) []int {
	r.Helper()
	var pids []int
	require.NoError(r,
		r.DB.Raw(`SELECT pid FROM pg_stat_activity WHERE datname = current_database() AND application_name = ?
		AND (`+where+`)`, application).Scan(&pids).Error)
	return pids
}

// A pooler gives every transaction another backend. The worker must leave nothing behind in a
// session and expect nothing there.
func TestNothingIsKeptInASession(t *testing.T) {
	t.Parallel()
	rig.Needs(t, "postgres")
	own, err := pgtest.Start(pgtest.Options{Settings: map[string]string{
		"logging_collector": "on", "log_min_duration_statement": "0", "log_statement": "all",
		"log_line_prefix": "%%|%a|%p|",
	}})
	require.NoError(t, err)
	t.Cleanup(own.Stop)
	for _, mode := range []pgx.QueryExecMode{pgx.QueryExecModeExec, pgx.QueryExecModeSimpleProtocol} {
		t.Run(mode.String(), func(t *testing.T) {
			r := rig.NewOn(t, own, outbox.Plugin{})
			application := "pooled, " + mode.String()
			db := r.Open(rig.Setting("application_name", application), rig.ExecMode(mode))
			pool, err := db.DB()
			require.NoError(t, err)
			pool.SetMaxIdleConns(0)
			pool.SetConnMaxLifetime(time.Millisecond)

			runEveryOutcome(r, db)

			backends := map[string]bool{}
			statements := logged(r, application)
			for _, s := range statements {
				backends[s.backend] = true
				requireFreeOfSession(t, s.text)
			}
			require.Greater(t, len(statements), 30)
			require.Greater(t, len(backends), 15, "each transaction had a backend of its own")
		})
	}
}

// runEveryOutcome takes messages through every outcome on one pool.
func runEveryOutcome(r *rig.Rig, db *gorm.DB) {
	r.Helper()
	require.NoError(r, outbox.Migrate(db))
	enqueue := func(ms ...outbox.Message) {
		require.NoError(r, db.Transaction(func(tx *gorm.DB) error {
			_, err := outbox.EnqueueAll(tx, ms)
			return err
		}))
	}
	once := outbox.Message{Topic: rig.Orders, Type: "good", IdempotencyKey: "once", Payload: map[string]int{"n": 1}}
	enqueue(once)
	enqueue(once)
	enqueue(
		outbox.Message{Topic: rig.Orders, Type: "bad", Headers: map[string]string{"a": "b"}},
		outbox.Message{Topic: rig.Orders, Type: "bad", MaxAttempts: 1},
		outbox.Message{Topic: rig.Orders, Type: "hopeless"},
		outbox.Message{Topic: rig.Orders, Type: "good", Delay: time.Hour},
	)
	ctx, cancel := context.WithCancel(context.Background())
	config := outbox.ProcessorConfig{
		PollInterval: 20 * time.Millisecond,
		Transports: rig.Only(func(_ context.Context, d outbox.Delivery) (string, error) {
			switch d.Type {
			case "good":
				return "id", nil
			case "hopeless":
				return "", policy.Failure{Category: policy.CategoryRejected}
			case "last":
				cancel()
			}
			return "", errors.New("down")
		}),
	}
	require.Equal(
		r, outbox.Summary{Claimed: 4, Sent: 1, Retried: 1, Failed: 1, Rejected: 1},
		r.Processor(db, config).ProcessOnce(ctx),
	)

	enqueue(outbox.Message{Topic: rig.Orders, Type: "last"}, outbox.Message{Topic: rig.Orders, Type: "released"})
	config.Concurrency = 1
	require.Equal(
		r, outbox.Summary{Claimed: 2, Retried: 1, Released: 1}, rig.Counts(r.Processor(db, config).ProcessOnce(ctx)),
	)

	r.MakeDue()
	stop := r.Start(r.Processor(db, config))
	r.Await(
		"Run delivers what is left",
		func() bool { return r.Count("status = 'sent'") == 2 && r.Count("attempts = 2") == 2 },
	)
	stop()
	manage(r, db)
}

// manage runs the operations of operators and consumers.
func manage(r *rig.Rig, db *gorm.DB) {
	r.Helper()
	n, err := outbox.Redrive(
		db, outbox.RedriveOptions{Filter: outbox.Filter{Statuses: []outbox.Status{outbox.StatusFailed}, Many: true}},
	)
	require.NoError(r, err)
	require.EqualValues(r, 1, n)
	_, err = outbox.Stats(db)
	require.NoError(r, err)
	_, err = outbox.List(db, outbox.ListOptions{Filter: outbox.Filter{All: true}})
	require.NoError(r, err)
	for range 2 {
		require.NoError(r, db.Transaction(func(tx *gorm.DB) error {
			_, err := outbox.ConsumeOnce(tx, "credits", "m1", func(tx *gorm.DB) error { return nil })
			return err
		}))
	}
	require.NoError(r, db.Transaction(func(tx *gorm.DB) error {
		_, err := outbox.Cancel(tx, outbox.Filter{Topic: rig.Orders, Many: true})
		return err
	}))
	n, err = outbox.Purge(db, outbox.PurgeOptions{Before: time.Now().Add(time.Hour), Filter: outbox.Filter{All: true}})
	require.NoError(r, err)
	require.Positive(r, n)
	_, err = outbox.PurgeConsumed(db, time.Second)
	require.NoError(r, err)
}

// loggedStatement is one line of the server's log.
type loggedStatement struct{ backend, text string }

// logged returns the statements of an application that the server has logged: as it executed them,
// and, with their duration, as it parsed, bound and executed them.
func logged(r *rig.Rig, application string) (statements []loggedStatement) {
	r.Helper()
	var log string
	require.NoError(r, r.DB.Raw("SELECT pg_read_file(pg_current_logfile())").Scan(&log).Error)
	for _, entry := range strings.Split(log, "%|")[1:] {
		fields := strings.SplitN(entry, "|", 3)
		if fields[0] == application {
			statements = append(statements, loggedStatement{fields[1], fields[2]})
		}
	}
	return statements
}

var (
	namedStatement = regexp.MustCompile(`(?i)^LOG:\s+(duration: [0-9.]+ ms\s+)?(parse|bind|execute) [^<\s]`)
	loggedText     = regexp.MustCompile(
		`(?is)^LOG:\s+(?:duration: [0-9.]+ ms\s+)?(?:statement|parse <unnamed>|bind <unnamed>|execute <unnamed>): (.*)`,
	)
	sessionState = regexp.MustCompile(`(?i)^\s*(listen|unlisten|prepare|execute|deallocate|discard|declare|create\s+(local\s+|global\s+)?temp|set\s+session|load)\b` +
		`|\bpg_(try_)?advisory_(lock|unlock)|\bset_config\s*\(`)
	set      = regexp.MustCompile(`(?i)^\s*set\s`)
	setLocal = regexp.MustCompile(`(?i)^\s*set\s+(local|transaction|constraints)\s`)
	// localConfig is the function's form of SET LOCAL.
	localConfig = regexp.MustCompile(`\bset_config\('\w+', '\w+', true\)`)
)

func requireFreeOfSession(t *testing.T, line string) {
	t.Helper()
	require.NotRegexp(t, namedStatement, line)
	found := loggedText.FindStringSubmatch(line)
	if found == nil {
		return
	}
	require.NotRegexp(t, sessionState, localConfig.ReplaceAllString(found[1], ""))
	if set.MatchString(found[1]) {
		require.Regexp(t, setLocal, found[1])
	}
}
