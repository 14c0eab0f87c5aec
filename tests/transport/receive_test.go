package transport

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/gorm-outbox/outbox/tests/internal/proxy"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/gorm-outbox/outbox/transports/receive"
	"github.com/gorm-outbox/outbox/transports/wire"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

// The log messages of a receiver, and the attempt with which it continues.
const (
	waits   = "waits for the database"
	retries = "will retry"
	skips   = "skipping it"
)

// receiving handles one event through receive.Handle, in virtual time.
type receiving struct {
	*rig.Rig
	attempts []int    // the Attempt of each call
	verdicts []string // what was logged after each failure
	repair   func()   // called after the third failure
}

func (r *receiving) Write(line []byte) (int, error) {
	require.NotContains(r, string(line), "private")
	for _, verdict := range []string{waits, retries, skips} {
		if strings.Contains(string(line), verdict) {
			r.verdicts = append(r.verdicts, verdict)
		}
	}
	if len(r.verdicts) == 3 {
		r.repair()
	}
	return len(line), nil
}

func (r *receiving) handle(handler outbox.Transport, repair func()) {
	r.repair = repair
	ctx, stop := context.WithTimeout(r.Context(), time.Hour)
	defer stop()
	d := outbox.Delivery{MessageID: "1", Topic: "orders", Type: "placed", Payload: []byte(`"private"`)}
	require.NoError(r, receive.Handle(ctx, receive.Config{Logger: slog.New(slog.NewTextHandler(r, nil))},
		outbox.TransportFunc(func(ctx context.Context, d outbox.Delivery) (string, error) {
			r.attempts = append(r.attempts, d.Attempt)
			return handler.Send(ctx, d)
		}), d))
}

func (r *receiving) requireOutage() {
	r.Helper()
	require.Equal(r, []string{waits, waits, waits}, r.verdicts)
	require.Equal(r, []int{1, 1, 1, 1}, r.attempts)
}

func (r *receiving) requireRetries() {
	r.Helper()
	require.Equal(r, []string{retries, retries, retries}, r.verdicts)
	require.Equal(r, []int{1, 2, 3, 4}, r.attempts)
}

func (r *receiving) requireOneReservation() {
	r.Helper()
	require.EqualValues(r, 1, rig.Count(r, r.DB, "reservations"))
}

func receiveTest(t *testing.T, test func(r *receiving)) {
	rig.Bubble(t, func(_ *testing.T, r *rig.Rig) {
		r.Exec("CREATE TABLE reservations (id int)")
		test(&receiving{Rig: r})
	})
}

func consuming(db *gorm.DB, fn func(tx *gorm.DB) error) outbox.Handler {
	return outbox.Define[string]("orders", "placed").Consume(db, "warehouse",
		func(tx *gorm.DB, _ string, _ outbox.Delivery) error { return fn(tx) })
}

func insertReservation(tx *gorm.DB) error {
	return tx.Exec("INSERT INTO reservations VALUES (1)").Error
}

// refuseInserts makes each insert into a table fail with a SQLSTATE, until repair is called.
func refuseInserts(r *rig.Rig, table, state string) (repair func()) {
	r.Exec(`CREATE FUNCTION refuse() RETURNS trigger LANGUAGE plpgsql
		AS $$ BEGIN RAISE 'private' USING ERRCODE = '` + state + `'; END $$`)
	r.Exec("CREATE TRIGGER refuse BEFORE INSERT ON " + table + " EXECUTE FUNCTION refuse()")
	return func() { r.Exec("DROP FUNCTION refuse CASCADE") }
}

const shuttingDown, diskFull = "57P03", "53100"

func TestReceive_AWrapperThatRejectsEveryErrorSkipsNothingInAnOutage(t *testing.T) {
	receiveTest(t, func(r *receiving) {
		handler := consuming(r.DB, insertReservation)
		r.handle(outbox.TransportFunc(func(ctx context.Context, d outbox.Delivery) (string, error) {
			if _, err := handler.Send(ctx, d); err != nil {
				return "", policy.Failure{Category: policy.CategoryRejected}
			}
			return "", nil
		}), refuseInserts(r.Rig, "outbox_processed", shuttingDown))
		r.requireOutage()
		r.requireOneReservation()
	})
}

func TestReceive_ARejectionAfterALostConnectionIsTriedAgain(t *testing.T) {
	receiveTest(t, func(r *receiving) {
		r.handle(consuming(r.DB, func(tx *gorm.DB) error {
			if len(r.attempts) == 1 {
				err := tx.Exec("SELECT pg_terminate_backend(pg_backend_pid())").Error
				return policy.Failure{Category: policy.CategoryRejected, Err: err}
			}
			return insertReservation(tx)
		}), nil)
		require.Equal(r, []string{retries}, r.verdicts)
		r.requireOneReservation()
	})
}

func TestReceive_ARejectionIsLoggedAndRolledBack(t *testing.T) {
	receiveTest(t, func(r *receiving) {
		r.handle(consuming(r.DB, func(tx *gorm.DB) error {
			require.NoError(r, insertReservation(tx))
			return policy.Failure{Category: policy.CategoryRejected, Err: gorm.ErrRecordNotFound}
		}), nil)
		require.Equal(r, []string{skips}, r.verdicts)
		require.Zero(r, rig.Count(r, r.DB, "reservations")+rig.Count(r, r.DB, "outbox_processed"))
	})
}

func TestReceive_AFullDiskIsAnOutage(t *testing.T) {
	receiveTest(t, func(r *receiving) {
		r.handle(consuming(r.DB, insertReservation), refuseInserts(r.Rig, "reservations", diskFull))
		r.requireOutage()
		r.requireOneReservation()
	})
}

func TestReceive_ASecondDatabaseThatIsDownIsAnOutage(t *testing.T) {
	second := *rig.New(t)
	receiveTest(t, func(r *receiving) {
		second.TB = r.TB
		second.DB = second.Open() // inside the bubble
		first, other := consuming(r.DB, insertReservation), consuming(second.DB, func(*gorm.DB) error { return nil })
		r.handle(outbox.TransportFunc(func(ctx context.Context, d outbox.Delivery) (string, error) {
			if _, err := first.Send(ctx, d); err != nil {
				return "", err
			}
			return other.Send(ctx, d)
		}), refuseInserts(&second, "outbox_processed", shuttingDown))
		r.requireOutage()
		r.requireOneReservation()
	})
}

// The server accepts connections and never responds, and the handler does not use Consume.
func TestReceive_ADatabaseThatHangsIsAnOutage(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	silent, err := proxy.New(r.Addr())
	require.NoError(t, err)
	defer silent.Close()
	db := r.Open(rig.Through(silent.Addr()))
	pool, err := db.DB()
	require.NoError(t, err)
	pool.SetMaxIdleConns(0)
	silent.SwallowReplies(true)

	var log strings.Builder
	cfg := receive.Config{Timeout: time.Second, Logger: slog.New(slog.NewTextHandler(&log, nil))}
	require.NoError(t, receive.Handle(t.Context(), cfg, outbox.TransportFunc(func(ctx context.Context, _ outbox.Delivery) (string, error) {
		if log.Len() > 0 {
			return "", nil
		}
		return "", db.WithContext(ctx).Transaction(func(*gorm.DB) error { return nil })
	}), outbox.Delivery{}))
	require.Contains(t, log.String(), waits)
}

// The handler begins its own transaction, so only the error reveals the outage.
func TestReceive_AClosedDatabaseIsAnOutage(t *testing.T) {
	admin := rig.New(t).DB
	receiveTest(t, func(r *receiving) {
		alter := "ALTER DATABASE " + rig.Scalar[string](r, r.DB, "SELECT current_database()")
		db := r.Open()
		pool, err := db.DB()
		require.NoError(r, err)
		pool.SetMaxIdleConns(0)
		rig.Exec(r, admin, alter+" ALLOW_CONNECTIONS false")
		r.handle(outbox.TransportFunc(func(ctx context.Context, d outbox.Delivery) (string, error) {
			return "", db.WithContext(ctx).Transaction(func(tx *gorm.DB) error {
				_, err := outbox.ConsumeOnce(tx, "warehouse", d.MessageID, insertReservation)
				return err
			})
		}), func() { rig.Exec(r, admin, alter+" ALLOW_CONNECTIONS true") })
		r.requireOutage()
		r.requireOneReservation()
	})
}

func TestReceive_AFullSQLiteDatabaseIsAnOutage(t *testing.T) {
	db := rig.OpenSQLite(t, gorm.Config{})
	full := db.Connection(func(conn *gorm.DB) error {
		rig.Exec(t, conn, "PRAGMA max_page_count = 1")
		return conn.Exec("CREATE TABLE reservations (id int)").Error
	})
	require.ErrorContains(t, full, "full")
	synctest.Test(t, func(t *testing.T) {
		r := &receiving{Rig: &rig.Rig{TB: t}}
		r.handle(outbox.TransportFunc(func(context.Context, outbox.Delivery) (string, error) {
			return "", full
		}), func() { full = nil })
		r.requireOutage()
	})
}

// statusError has the method of SQLite's errors, for which 13 is a full disk.
type statusError int

func (statusError) Error() string { return "private" }
func (s statusError) Code() int   { return int(s) }

// These would wait forever if they counted as an outage, or be lost if they counted as a rejection.
func TestReceive_TheFaultsOfOneEventUseItsAttempts(t *testing.T) {
	for name, fail := range map[string]func(ctx context.Context, db *gorm.DB, d outbox.Delivery) error{
		"truncated JSON": func(context.Context, *gorm.DB, outbox.Delivery) error {
			return json.NewDecoder(strings.NewReader(`{"private"`)).Decode(new(any))
		},
		"statement_timeout": func(ctx context.Context, db *gorm.DB, _ outbox.Delivery) error {
			return db.WithContext(ctx).Transaction(func(tx *gorm.DB) error {
				return errors.Join(tx.Exec("SET LOCAL statement_timeout = 1").Error, tx.Exec("SELECT pg_sleep(60)").Error)
			})
		},
		"after an existing inbox row": func(ctx context.Context, db *gorm.DB, d outbox.Delivery) error {
			_, err := consuming(db, insertReservation).Send(ctx, d)
			return errors.Join(err, errors.New("private"))
		},
		"an error with a code of its own": func(context.Context, *gorm.DB, outbox.Delivery) error {
			return statusError(13)
		},
		"the handler's own decoding": func(context.Context, *gorm.DB, outbox.Delivery) error {
			return policy.Failure{Category: policy.CategoryPayload}
		},
		"a wrapper forwards a payload that is not JSON": func(_ context.Context, _ *gorm.DB, d outbox.Delivery) error {
			d.Payload = []byte("private")
			_, err := wire.Encode(wire.Envelope, d)
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			receiveTest(t, func(r *receiving) {
				repaired := false
				r.handle(outbox.TransportFunc(func(ctx context.Context, d outbox.Delivery) (string, error) {
					if repaired {
						return "", nil
					}
					return "", fail(ctx, r.DB, d)
				}), func() { repaired = true })
				r.requireRetries()
			})
		})
	}
}
