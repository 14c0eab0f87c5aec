package enqueue

import (
	"bytes"
	"context"
	"fmt"
	"net/url"
	"sync"
	"testing"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/internal/testnet"
	"github.com/gorm-outbox/outbox/tests/internal/proxy"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/require"
	"gorm.io/driver/postgres"
	"gorm.io/gorm"
	"gorm.io/gorm/clause"
)

// If the reply to COMMIT is lost, the application runs its transaction again. The repeated key must
// not be an error, and there must be one message.
func TestLostReplyToCommit(t *testing.T) {
	dsn, err := url.Parse(rig.CreateDatabase(t))
	require.NoError(t, err)
	direct := rig.OpenGorm(t, postgres.Open(dsn.String()), gorm.Config{})
	require.NoError(t, direct.Use(outbox.Plugin{}))
	require.NoError(t, direct.AutoMigrate(&rig.Purchase{}))

	network, err := proxy.New(dsn.Host)
	require.NoError(t, err)
	t.Cleanup(network.Close)
	dsn.Host = network.Addr()
	db := rig.OpenGorm(t, postgres.Open(dsn.String()), gorm.Config{})
	require.NoError(t, db.Use(outbox.Plugin{SkipMigrate: true}))

	block := func(ctx context.Context) (r outbox.Receipt, err error) {
		err = db.WithContext(ctx).Transaction(func(tx *gorm.DB) (err error) {
			order := rig.Purchase{ID: 7, Note: "paid"}
			if err := tx.Clauses(clause.OnConflict{UpdateAll: true}).Create(&order).Error; err != nil {
				return err
			}
			r, err = outbox.Enqueue(tx, rig.Keyed("order", "", "order-7"))
			return err
		})
		return r, err
	}
	ctx, expire := testnet.Expiring(t)
	network.OnClient(func(chunk []byte) {
		if bytes.Contains(bytes.ToLower(chunk), []byte("commit")) {
			network.SwallowReplies(true)
			network.BeforeNextReply(expire)
		}
	})
	first, err := block(ctx)
	require.Error(t, err, "the reply to COMMIT was lost")
	require.True(t, first.New)
	require.Eventually(
		t, func() bool { return rig.Count(t, direct, "outbox") == 1 }, rig.Patience, rig.Tick, "the server did commit",
	)

	network.OnClient(nil)
	network.SwallowReplies(false)
	network.Cut()
	second, err := block(t.Context())
	require.NoError(t, err)
	require.Equal(t, rig.Repeat(first), second)

	box := &rig.Mailbox{}
	require.Equal(t, outbox.Summary{Claimed: 1, Sent: 1}, rig.Drain(t, direct, box))
	require.Equal(t, outbox.Summary{}, rig.Drain(t, direct, box))
	require.Equal(t, first.MessageID, box.Deliveries()[0].MessageID)
}

// ON CONFLICT DO NOTHING alone is not enough: only a second statement sees the row that the other
// transaction has committed.
func TestTheSecondCallerWaitsForTheFirst(t *testing.T) {
	for _, commits := range []bool{true, false} {
		t.Run(fmt.Sprintf("first commits=%t", commits), func(t *testing.T) {
			db := rig.NewPostgres(t, gorm.Config{})
			t1 := rig.Begin(t, db)
			first, err := outbox.Enqueue(t1, rig.Keyed("first", "", "k1"))
			require.NoError(t, err)

			second := make(chan outbox.Receipt, 1)
			var waited sync.WaitGroup
			waited.Go(func() {
				defer close(second)
				err := db.Transaction(func(tx *gorm.DB) error {
					r, err := outbox.Enqueue(tx, rig.Keyed("second", "", "k1"))
					second <- r
					return err
				})
				if err != nil {
					t.Errorf("the second caller: %v", err)
				}
			})
			rig.WaitsForLock(t, db)
			if commits {
				require.NoError(t, t1.Commit().Error)
				require.Equal(t, rig.Repeat(first), <-second)
			} else {
				require.NoError(t, t1.Rollback().Error)
				got := <-second
				require.True(t, got.New)
				require.NotEqual(t, first.MessageID, got.MessageID)
			}
			waited.Wait()
			require.Len(t, rig.Records(t, db), 1)
		})
	}
}

// Enqueue fails and leaves nothing behind.
func TestEnqueueInATransactionWhoseContextEnded(t *testing.T) {
	rig.EachEngine(t, gorm.Config{}, func(t *testing.T, db *gorm.DB) {
		ctx, cancel := context.WithCancel(t.Context())
		tx := rig.Begin(t, db.WithContext(ctx))
		_, err := outbox.Enqueue(tx, rig.Mail("before"))
		require.NoError(t, err)
		cancel()
		_, err = outbox.Enqueue(tx, rig.Mail("after"))
		require.Error(t, err)
		require.NotErrorIs(t, err, outbox.ErrInvalid)
		require.Error(t, tx.Commit().Error)
		require.Zero(t, rig.Count(t, db, "outbox"))
	})
}

// Enqueue returns the error of the database.
func TestEnqueueInAnAbortedTransaction(t *testing.T) {
	db := rig.NewPostgres(t, gorm.Config{})
	tx := rig.Begin(t, db)
	require.Error(t, tx.Exec("SELECT 1/0").Error)
	_, err := outbox.Enqueue(tx, rig.Mail("late"))
	var refused *pgconn.PgError
	require.ErrorAs(t, err, &refused)
	require.Equal(t, "25P02", refused.Code)
}
