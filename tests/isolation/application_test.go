package isolation

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

// eachAppLevel runs a test at each strict isolation level of the transactions of the app.
func eachAppLevel(t *testing.T, test func(r *rig.Rig, level *sql.TxOptions)) {
	for _, level := range strictLevels {
		t.Run(level.String(), func(t *testing.T) {
			t.Parallel()
			r := rig.New(t)
			require.NoError(t, r.DB.AutoMigrate(&rig.Purchase{}, &credit{}))
			test(r, &sql.TxOptions{Isolation: level})
		})
	}
}

// transient are the SQLSTATEs for which the database asks that the transaction be run again.
var transient = []string{"40001", "40P01"}

// untilItCommits is the loop that an app has around a transaction at a strict level. It returns how
// often the transaction failed.
func untilItCommits(db *gorm.DB, level *sql.TxOptions, f func(tx *gorm.DB) error) (failures int, err error) {
	for {
		if err = db.Transaction(f, level); !slices.Contains(transient, rig.SQLState(err)) {
			return failures, err
		}
		failures++
	}
}

// rivals runs n transactions at the same time: none goes on before all have a snapshot. A
// transaction that fails is run again. It returns how many failed.
func rivals(r *rig.Rig, n int, level *sql.TxOptions, f func(tx *gorm.DB, rival int) error) int {
	r.Helper()
	var snapshots, all sync.WaitGroup
	var failures atomic.Int64
	snapshots.Add(n)
	errs := make([]error, n)
	for i := range n {
		all.Go(func() {
			first := sync.OnceFunc(func() { snapshots.Done(); snapshots.Wait() })
			failed, err := untilItCommits(r.DB, level, func(tx *gorm.DB) error {
				if err := tx.Create(&rig.Purchase{ID: int64(i)}).Error; err != nil { // takes the snapshot
					return err
				}
				first()
				return f(tx, i)
			})
			failures.Add(int64(failed))
			errs[i] = err
		})
	}
	all.Wait()
	require.NoError(r, errors.Join(errs...))
	require.EqualValues(r, n, rig.Count(r, r.DB, "purchases"), "each fact is there")
	return int(failures.Load())
}

// Of transactions that enqueue one key at once at a strict level, all but one fail with a
// serialization failure. When they have run again, each has its business fact, and all have one
// message.
func TestIsolation_RivalsForAKeyRunAgain(t *testing.T) {
	t.Parallel()
	eachAppLevel(t, func(r *rig.Rig, level *sql.TxOptions) {
		const n = 8
		receipts := make([]outbox.Receipt, n)
		failures := rivals(r, n, level, func(tx *gorm.DB, i int) (err error) {
			receipts[i], err = outbox.Enqueue(tx, outbox.Message{Topic: rig.Orders, IdempotencyKey: "order-7"})
			return err
		})

		require.GreaterOrEqual(r, failures, n-1, "the level was as strict as it was to be")
		record := r.Record()
		fresh := 0
		for _, receipt := range receipts {
			require.Equal(r, record.ID, receipt.ID)
			require.Equal(r, record.MessageID, receipt.MessageID)
			if receipt.New {
				fresh++
			}
		}
		require.Equal(r, 1, fresh)
		require.Equal(r, 1, r.Processor(r.Open(), outbox.ProcessorConfig{}).ProcessOnce(r.Context()).Sent)
	})
}

// Messages without a key cause no conflict at any level.
func TestIsolation_MessagesWithoutAKeyNeverConflict(t *testing.T) {
	t.Parallel()
	eachAppLevel(t, func(r *rig.Rig, level *sql.TxOptions) {
		const n = 8
		failures := rivals(r, n, level, func(tx *gorm.DB, _ int) error {
			_, err := outbox.EnqueueAll(tx, []outbox.Message{{Topic: rig.Orders}, {Topic: rig.Orders}})
			return err
		})

		require.Zero(r, failures)
		require.Len(r, r.Records(), 2*n)
	})
}

// Of consumers that race for a message, one has the effect. The others have to run again, and then
// find it consumed.
func TestIsolation_RivalConsumersHaveOneEffect(t *testing.T) {
	t.Parallel()
	eachAppLevel(t, func(r *rig.Rig, level *sql.TxOptions) {
		const n = 6
		var ran atomic.Int64
		failures := rivals(r, n, level, func(tx *gorm.DB, _ int) error {
			did, err := outbox.ConsumeOnce(tx, "credits", "m1", func(tx *gorm.DB) error {
				return tx.Create(&credit{Message: "m1"}).Error
			})
			if err == nil && did {
				ran.Add(1)
			}
			return err
		})

		require.GreaterOrEqual(r, failures, n-1)
		require.EqualValues(r, 1, ran.Load())
		require.EqualValues(r, 1, rig.Count(r, r.DB, "credits"))
		require.EqualValues(r, 1, rig.Count(r, r.DB, "outbox_processed"))
	})
}

// credit is the effect of a message.
type credit struct {
	ID      int64
	Message string
}

// snapshot begins a transaction that sees the database as it is now. It reads nothing of the
// outbox: that alone could cause a serialization failure.
func snapshot(r *rig.Rig, level *sql.TxOptions) *gorm.DB {
	r.Helper()
	tx := r.DB.Begin(level)
	require.NoError(r, tx.Error)
	r.Cleanup(func() { tx.Rollback() })
	require.NoError(r, tx.Exec("SELECT 1").Error)
	return tx
}

// A worker has changed records since the transaction began. Cancel returns a serialization failure:
// it neither cancels what was sent nor says that there was nothing. When the transaction runs
// again, it sees the change.
func TestIsolation_CancelOfWhatAWorkerTookMeanwhile(t *testing.T) {
	t.Parallel()
	eachAppLevel(t, func(r *rig.Rig, level *sql.TxOptions) {
		r.Enqueue(1, outbox.Message{})
		late := outbox.Message{ScheduledFor: time.Now().Add(time.Hour)}
		waiting := r.Enqueue(1, late)[0]
		tx := snapshot(r, level)
		require.Equal(r, 1, r.Processor(r.Open(), outbox.ProcessorConfig{}).ProcessOnce(r.Context()).Sent)

		_, err := outbox.Cancel(tx, outbox.Filter{Topic: rig.Orders, Many: true})
		require.Equal(r, "40001", rig.SQLState(err), "%v", err)
		require.NoError(r, tx.Rollback().Error)
		require.Equal(r, 1, r.Count("status = 'pending'"))

		failures, err := untilItCommits(r.DB, level, func(tx *gorm.DB) error {
			n, err := outbox.Cancel(tx, outbox.Filter{Topic: rig.Orders, Many: true})
			require.EqualValues(r, 1, n)
			return err
		})
		require.NoError(r, err)
		require.Zero(r, failures)
		require.Equal(r, 1, r.Count("status = 'cancelled' AND id = ?", waiting.ID))
		require.Equal(r, 1, r.Count("status = 'sent'"))
	})
}

// A worker neither waits for an open Cancel nor delivers what it cancels.
func TestIsolation_AWorkerBesideACancel(t *testing.T) {
	t.Parallel()
	eachAppLevel(t, func(r *rig.Rig, level *sql.TxOptions) {
		for _, commits := range []bool{true, false} {
			r.Exec("DELETE FROM outbox")
			receipts := r.Enqueue(3, outbox.Message{})
			tx := snapshot(r, level)
			n, err := outbox.Cancel(tx, outbox.Filter{IDs: []int64{receipts[1].ID}})
			require.NoError(r, err)
			require.EqualValues(r, 1, n)
			p := r.Processor(r.Open(), outbox.ProcessorConfig{})
			require.Equal(r, outbox.Summary{Claimed: 2, Sent: 2}, rig.Counts(p.ProcessOnce(r.Context())))

			if commits {
				require.NoError(r, tx.Commit().Error)
				require.Equal(r, outbox.Summary{}, rig.Counts(p.ProcessOnce(r.Context())))
			} else {
				require.NoError(r, tx.Rollback().Error)
				require.Equal(r, outbox.Summary{Claimed: 1, Sent: 1}, rig.Counts(p.ProcessOnce(r.Context())))
			}
		}
	})
}

// A receipt and the write of the worker meet. The worker skips a record that the receipt has
// locked, and writes it later. A receipt that comes second gets a serialization failure.
func TestIsolation_AReceiptBesideTheWorkersWrite(t *testing.T) {
	t.Parallel()
	eachAppLevel(t, func(r *rig.Rig, level *sql.TxOptions) {
		receipts := r.Enqueue(2, outbox.Message{})
		g := rig.NewGate(r, rig.Accept)
		strict := r.Open(rig.Setting("default_transaction_isolation", "repeatable read"))
		p := r.Processor(strict, outbox.ProcessorConfig{Transports: map[string]outbox.Transport{rig.Orders: g}})
		round := r.Round(context.Background(), p)
		rig.Wait(r, "a delivery", g.Entered)
		rig.Wait(r, "a delivery", g.Entered)
		early, tx := snapshot(r, level), snapshot(r, level)
		found, err := outbox.RecordReport(tx, arrived(receipts[0]))
		require.NoError(r, err)
		require.True(r, found)

		g.Open()
		r.Await("the other is written", func() bool { return r.Count("status = 'sent'") == 1 })
		require.NoError(r, tx.Commit().Error)

		s := rig.Wait(r, "the round", round)
		require.Contains(r, []string{"", "40001"}, s.LastError, "the commit may fall within a write")
		require.Equal(r, outbox.Summary{Claimed: 2, Sent: 2, LastError: s.LastError}, rig.Counts(s))
		require.Equal(r, 2, r.Count("status = 'sent' AND attempts = 1"))
		require.Equal(r, 1, r.Count("report_status = 'delivered'"))

		_, err = outbox.RecordReport(early, arrived(receipts[1]))
		require.Equal(r, "40001", rig.SQLState(err), "%v", err)
		require.NoError(r, early.Rollback().Error)
		_, err = untilItCommits(r.DB, level, func(tx *gorm.DB) error {
			_, err := outbox.RecordReport(tx, arrived(receipts[1]))
			return err
		})
		require.NoError(r, err)
		require.Equal(r, 2, r.Count("status = 'sent' AND report_status = 'delivered'"))
	})
}

// arrived is a report of the provider that a message was delivered.
func arrived(receipt outbox.Receipt) outbox.DeliveryReport {
	return outbox.DeliveryReport{
		Reference: outbox.Delivery{ID: receipt.ID, MessageID: receipt.MessageID}.Reference(),
		Status:    outbox.ReportDelivered, At: time.Now(),
	}
}

// Transactions that enqueue the same keys by several calls in different orders deadlock, as any
// inserts do. The one that the database ends learns it by the SQLSTATE, and has both messages when
// it has run again.
func TestIsolation_KeysInDifferentOrdersDeadlock(t *testing.T) {
	t.Parallel()
	levels := append([]sql.IsolationLevel{sql.LevelReadCommitted}, strictLevels...)
	for _, level := range levels {
		t.Run(level.String(), func(t *testing.T) {
			t.Parallel()
			r := rig.New(t)
			var both, all sync.WaitGroup
			both.Add(2)
			states := make(chan string, 100)
			errs := make([]error, 2)
			for i := range errs {
				all.Go(func() {
					first := sync.OnceFunc(func() { both.Done(); both.Wait() })
					_, errs[i] = untilItCommits(r.DB, &sql.TxOptions{Isolation: level}, func(tx *gorm.DB) error {
						err := enqueueKey(tx, i)
						if err == nil {
							first()
							err = enqueueKey(tx, 1-i)
						}
						if err != nil {
							states <- rig.SQLState(err)
						}
						return err
					})
				})
			}
			all.Wait()

			require.NoError(t, errors.Join(errs...))
			require.Equal(t, "40P01", <-states)
			require.Len(t, r.Records(), 2)
		})
	}
}

func enqueueKey(tx *gorm.DB, i int) error {
	_, err := outbox.Enqueue(tx, outbox.Message{Topic: rig.Orders, IdempotencyKey: fmt.Sprint("key-", i)})
	return err
}
