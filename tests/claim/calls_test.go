package claim

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

func options(limit int) outbox.ClaimOptions {
	return outbox.ClaimOptions{Topic: rig.Orders, Owner: "agent", Limit: limit, Lease: time.Hour}
}

func claim(t *testing.T, db *gorm.DB, limit int) []outbox.ClaimedMessage {
	t.Helper()
	messages, err := outbox.Claim(db, options(limit))
	require.NoError(t, err)
	return messages
}

// With AtMostOnce, a message that stayed leased to nobody would fail without being sent.
func TestARequestThatEndsDuringClaimCostsNoAttempt(t *testing.T) {
	t.Parallel()
	for name, key := range map[string]string{"unordered": "", "ordered": "till"} {
		t.Run(name, func(t *testing.T) {
			rig.Bubble(t, func(t *testing.T, r *rig.Rig) {
				r.Enqueue(3, outbox.Message{OrderingKey: key})
				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()
				leased := 0
				db := r.Open(func(c *pgx.ConnConfig) {
					c.Tracer = rig.BeforeStatement(func(sql string) {
						leased = max(leased, r.Count("status = 'processing'"))
						if strings.Contains(sql, "SKIP LOCKED") {
							cancel()
						}
					})
				})
				o := options(10)
				o.AtMostOnce = true
				messages, err := outbox.Claim(db.WithContext(ctx), o)
				require.ErrorIs(t, err, context.Canceled)
				require.Empty(t, messages)
				require.Positive(t, leased, "the statement has finished")
				require.Equal(t, 3, r.Count("status = 'pending' AND attempts = 0 AND history IS NULL"))
				require.Len(t, claim(t, r.DB, 10), leased)
			})
		})
	}
}

// The clock stands still, so the heartbeat and the counts per minute are written only at first.
func TestHowManyStatementsACallRuns(t *testing.T) {
	t.Parallel()
	rig.Bubble(t, func(t *testing.T, r *rig.Rig) {
		var log rig.StatementLog
		db := r.Open(log.Record)
		r.Enqueue(4, outbox.Message{})
		messages := claim(t, db, 4)
		require.NoError(t, outbox.Complete(db, messages[0].Token, ""))
		log.Take()

		require.NoError(t, outbox.Complete(db, messages[1].Token, "job-7"))
		require.Len(t, log.Take(), 2)
		_, err := outbox.Fail(db, messages[2].Token, errors.New("jam"))
		require.NoError(t, err)
		require.Len(t, log.Take(), 2)
		require.ErrorIs(t, outbox.Complete(db, messages[1].Token, ""), outbox.ErrLeaseLost)
		require.Len(t, log.Take(), 1)
		require.ErrorIs(t, outbox.Complete(db, "malformed", ""), outbox.ErrInvalid)
		require.Empty(t, log.Take())

		require.Empty(t, claim(t, db, 4)) // writes the remaining counts
		log.Take()
		require.Empty(t, claim(t, db, 4))
		require.Len(t, log.Take(), 1)
		time.Sleep(time.Minute)
		require.Empty(t, claim(t, db, 4))
		require.Len(t, log.Take(), 2, "with the heartbeat")
	})
}

func TestARefusedHeartbeatStopsNoClaimAndIsRepeatedRarely(t *testing.T) {
	t.Parallel()
	rig.Bubble(t, func(t *testing.T, r *rig.Rig) {
		beats := 0
		db := r.Open(func(c *pgx.ConnConfig) {
			c.Tracer = rig.BeforeStatement(func(sql string) { beats += strings.Count(sql, "outbox_workers") })
		})
		r.Exec("DROP TABLE outbox_workers")
		r.Enqueue(11, outbox.Message{})
		for range 11 {
			require.Len(t, claim(t, db, 1), 1)
			time.Sleep(time.Minute)
		}
		require.Equal(t, 2, beats)
	})
}

type effect struct{ ID, RecordID int64 }

// completeWithEffect writes a row and completes a message, in one transaction.
func completeWithEffect(db *gorm.DB, m outbox.ClaimedMessage) error {
	return db.Transaction(func(tx *gorm.DB) error {
		if err := tx.Create(&effect{RecordID: m.ID}).Error; err != nil {
			return err
		}
		return outbox.Complete(tx, m.Token, "")
	})
}

func TestRivalsClaimAndCompleteEachMessageOnce(t *testing.T) {
	t.Parallel()
	rig.EachEngine(t, gorm.Config{PrepareStmt: true}, func(t *testing.T, db *gorm.DB) {
		require.NoError(t, db.AutoMigrate(&effect{}))
		keys := []outbox.Message{{Topic: rig.Orders}, {Topic: rig.Orders, OrderingKey: "a"}, {Topic: rig.Orders, OrderingKey: "b"}}
		receipts := rig.Enqueue(t, db, slices.Repeat(keys, 15)...)
		rig.AwaitZero(t, "the deliveries", func() int {
			var callers sync.WaitGroup
			for range 4 {
				callers.Go(func() {
					messages, err := outbox.Claim(db, options(3))
					assert.NoError(t, err)
					for _, m := range messages {
						other := make(chan error)
						go func() { other <- completeWithEffect(db, m) }()
						assert.ElementsMatch(t, []error{nil, outbox.ErrLeaseLost}, []error{completeWithEffect(db, m), <-other})
					}
				})
			}
			callers.Wait()
			return rig.Scalar[int](t, db, "SELECT count(*) FROM outbox WHERE status <> 'sent'")
		})
		require.Equal(t, len(receipts), rig.Scalar[int](t, db, "SELECT count(*) FROM effects"))
		require.Equal(t, len(receipts), rig.Scalar[int](t, db, "SELECT count(*) FROM outbox WHERE attempts = 1"))
	})
}

// By default, a transaction on MySQL reads from the snapshot of its first query.
func TestCompleteSeesAClaimThatIsNewerThanItsSnapshot(t *testing.T) {
	t.Parallel()
	db := rig.OpenGorm(t, rig.MySQL(t), gorm.Config{})
	require.NoError(t, db.Use(outbox.Plugin{}))
	rig.Enqueue(t, db, outbox.Message{Topic: rig.Orders})
	require.NoError(t, db.Transaction(func(tx *gorm.DB) error {
		require.Equal(t, "pending", rig.Scalar[string](t, tx, "SELECT status FROM outbox"))
		return outbox.Complete(tx, claim(t, db, 1)[0].Token, "")
	}))
	require.Equal(t, "sent", rig.Scalar[string](t, db, "SELECT status FROM outbox"))
}

func TestOneConnectionIsEnough(t *testing.T) {
	t.Parallel()
	rig.EachEngine(t, gorm.Config{}, func(t *testing.T, db *gorm.DB) {
		require.NoError(t, db.AutoMigrate(&effect{}))
		rig.Enqueue(t, db, outbox.Message{Topic: rig.Orders}, outbox.Message{Topic: rig.Orders})
		pool, err := db.DB()
		require.NoError(t, err)
		pool.SetMaxOpenConns(1)
		ctx, cancel := context.WithTimeout(t.Context(), rig.Patience)
		defer cancel()
		db = db.WithContext(ctx)
		messages := claim(t, db, 2)
		require.NoError(t, completeWithEffect(db, messages[0]))
		_, err = outbox.Fail(db, messages[1].Token, errors.New("jam"))
		require.NoError(t, err)
	})
}

func TestAnUnusableHandleIsNotReportedAsALostLease(t *testing.T) {
	t.Parallel()
	rig.EachEngine(t, gorm.Config{}, func(t *testing.T, db *gorm.DB) {
		rig.Enqueue(t, db, outbox.Message{Topic: rig.Orders})
		token := claim(t, db, 1)[0].Token
		ended := db.Begin()
		require.NoError(t, ended.Commit().Error)
		require.ErrorIs(t, outbox.Complete(ended, token, ""), outbox.ErrNoTransaction)
		require.ErrorIs(t, outbox.Complete(nil, token, ""), outbox.ErrNotInstalled)
		require.ErrorIs(t, outbox.Complete(db.Session(&gorm.Session{DryRun: true}), token, ""), gorm.ErrDryRunModeUnsupported)
		require.NoError(t, outbox.Complete(db.Table("orders").Where("id = 0"), token, ""), "clauses are ignored")
	})
}
