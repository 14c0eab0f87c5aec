package mysql

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	driver "github.com/go-sql-driver/mysql"
	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/driver/mysql"
	"gorm.io/gorm"
)

// number is the number of an error of the server, zero for any other.
func number(err error) uint16 {
	var failure *driver.MySQLError
	if errors.As(err, &failure) {
		return failure.Number
	}
	return 0
}

// atOnce lets transactions enqueue at the same time, and counts those that deadlock.
func atOnce(t *testing.T, db *gorm.DB, calls ...[]outbox.Message) (deadlocks int) {
	t.Helper()
	errs := make([]error, len(calls))
	start := make(chan struct{})
	var all sync.WaitGroup
	for i, messages := range calls {
		all.Go(func() {
			<-start
			errs[i] = db.Transaction(func(tx *gorm.DB) error {
				_, err := outbox.EnqueueAll(tx, messages)
				return err
			})
		})
	}
	close(start)
	all.Wait()
	for _, err := range errs {
		if number(err) == 1213 {
			deadlocks++
		} else {
			require.NoError(t, err)
		}
	}
	return deadlocks
}

// Keys must be locked in the order of their index, whether or not they are taken.
func TestOnMySQLCallsWithTheSameKeysNeverDeadlock(t *testing.T) {
	onBoth(t, callsWithTheSameKeysNeverDeadlock)
}

func callsWithTheSameKeysNeverDeadlock(t *testing.T, database newDatabase) {
	db := open(t, database(t), nil)
	require.NoError(t, db.Use(outbox.Plugin{}))
	for _, tt := range []struct{ pairs, keys int }{{20, 100}, {1, 2500}} {
		deadlocks := 0
		for pair := range tt.pairs {
			forward := make([]outbox.Message, tt.keys)
			for i := range forward {
				forward[i] = rig.Keyed("x", fmt.Sprint("tenant-", i%3), fmt.Sprint(tt.keys, "-", pair, "-", i*7919%tt.keys))
			}
			backward := slices.Clone(forward)
			slices.Reverse(backward)
			deadlocks += atOnce(t, db, forward, backward)
		}
		require.Zero(t, deadlocks, "in %d pairs of %d keys", tt.pairs, tt.keys)
	}
	require.EqualValues(t, 20*100+2500, rig.Count(t, db, "outbox"), "each key is one message")

	t.Run("some of which are taken", func(t *testing.T) {
		deadlocks := 0
		for round := range 10 {
			key := func(n int) outbox.Message { return rig.Keyed("x", "t", fmt.Sprint(round, "-", n)) }
			var taken []outbox.Message
			for n := range 100 {
				taken = append(taken, key(3*n))
			}
			rig.Enqueue(t, db, taken...)
			calls := make([][]outbox.Message, 8)
			for i := range calls {
				for _, n := range rand.Perm(300)[:50] {
					calls[i] = append(calls[i], key(n))
				}
			}
			deadlocks += atOnce(t, db, calls...)
		}
		require.Zero(t, deadlocks)
	})
}

// waits waits until a transaction waits for a lock of another.
func waits(t *testing.T, db *gorm.DB) {
	t.Helper()
	rig.Await(t, "a transaction waits for a lock", func() bool {
		var name string
		var waiting int
		require.NoError(t, db.Raw("SHOW GLOBAL STATUS LIKE 'Innodb_row_lock_current_waits'").
			Row().Scan(&name, &waiting))
		return waiting > 0
	})
}

func TestADeadlockOfTheOutboxsOwnIsRunAgain(t *testing.T) {
	onBoth(t, aDeadlockOfTheOutboxsOwnIsRunAgain)
}

func aDeadlockOfTheOutboxsOwnIsRunAgain(t *testing.T, database newDatabase) {
	db := open(t, database(t), nil)
	require.NoError(t, db.Use(outbox.Plugin{}))
	const all = 10
	require.NoError(t, db.Transaction(func(tx *gorm.DB) (err error) {
		for i := 0; i < all && err == nil; i++ {
			_, err = outbox.ConsumeOnce(tx, "stock", fmt.Sprint(i), func(*gorm.DB) error { return nil })
		}
		return err
	}))
	count(t, db, 1000)
	rig.Exec(t, db, "UPDATE outbox_processed SET processed_at = processed_at - INTERVAL 1 HOUR")

	app := rig.Begin(t, db)
	lock := func(message int) {
		rig.Exec(t, app, "UPDATE outbox_processed SET tenant_id = 't' WHERE consumer = 'stock' AND message_id = ?",
			fmt.Sprint(message))
	}
	rig.Exec(t, app, "UPDATE seq SET seq = -seq") // the smaller transaction is the victim
	lock(all - 1)
	purged := make(chan int64, 1)
	go func() {
		n, err := outbox.PurgeConsumed(db, time.Second)
		if err != nil {
			t.Errorf("purge: %v", err)
		}
		purged <- n
	}()
	waits(t, db)
	lock(0)
	require.NoError(t, app.Commit().Error)
	require.EqualValues(t, all, rig.Wait(t, "the purge ends", purged))
}

// The server has rolled back the caller's transaction, so the statement must not be repeated.
func TestADeadlockOfTheCallersIsReported(t *testing.T) {
	onBoth(t, aDeadlockOfTheCallersIsReported)
}

func aDeadlockOfTheCallersIsReported(t *testing.T, database newDatabase) {
	db := open(t, database(t), nil)
	require.NoError(t, db.Use(outbox.Plugin{}))
	enqueue := func(tx *gorm.DB, key string) error {
		_, err := outbox.Enqueue(tx, rig.Keyed("x", "t", key))
		return err
	}
	first, second := rig.Begin(t, db), rig.Begin(t, db)
	require.NoError(t, enqueue(first, "a"))
	require.NoError(t, enqueue(second, "b"))
	waited := make(chan error, 1)
	go func() { waited <- enqueue(first, "b") }()
	waits(t, db)
	err := enqueue(second, "a")
	if err == nil {
		require.NoError(t, second.Commit().Error)
	}
	errs := []error{err, rig.Wait(t, "the other call ends", waited)}
	require.ElementsMatch(t, []uint16{0, 1213}, []uint16{number(errs[0]), number(errs[1])}, "%v", errs)
}

// After a deadlock the server has ended the transaction, and would commit each later statement.
func TestADeadlockInsideConsumeOnceEndsTheTransaction(t *testing.T) {
	onBoth(t, func(t *testing.T, database newDatabase) {
		db := rig.OpenGorm(t, mysql.Open(database(t)), gorm.Config{})
		require.NoError(t, db.Use(outbox.Plugin{}))
		count(t, db, 50)
		other := rig.Begin(t, db)
		rig.Exec(t, other, "DELETE FROM seq WHERE seq > 2") // the smaller transaction is the victim
		var waiting sync.WaitGroup
		defer waiting.Wait()
		err := db.Transaction(func(tx *gorm.DB) error {
			_, err := outbox.ConsumeOnce(tx, "stock", "m1", func(tx *gorm.DB) error {
				rig.Exec(t, tx, "DELETE FROM seq WHERE seq = 1")
				waiting.Go(func() { other.Exec("DELETE FROM seq WHERE seq = 1") })
				return tx.Exec("DELETE FROM seq WHERE seq = 50").Error
			})
			require.EqualValues(t, 1213, number(err))
			_, err = outbox.ConsumeOnce(tx, "stock", "m2", func(*gorm.DB) error { return errors.New("later") })
			require.Error(t, err)
			return nil
		})
		require.Error(t, err)
		require.Zero(t, rig.Count(t, db, "outbox_processed"))
	})
}

// The comment of Enqueue states this limit.
func TestCallsThatWaitForAKeyCanDeadlockWhenItsHolderRollsBack(t *testing.T) {
	onBoth(t, func(t *testing.T, database newDatabase) {
		db := open(t, database(t), nil)
		require.NoError(t, db.Use(outbox.Plugin{}))
		round := 0
		rig.Await(t, "a deadlock", func() bool {
			round++
			call, holder := []outbox.Message{rig.Keyed("x", "", fmt.Sprint(round))}, rig.Begin(t, db)
			_, err := outbox.EnqueueAll(holder, call)
			require.NoError(t, err)
			var holding sync.WaitGroup
			defer holding.Wait()
			holding.Go(func() {
				rig.Pass(200 * time.Millisecond)
				holder.Rollback()
			})
			return atOnce(t, db, call, call) == 1
		})
	})
}
