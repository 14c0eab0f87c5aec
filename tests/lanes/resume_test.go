package lanes

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/internal/faultypool"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/driver/postgres"
	"gorm.io/gorm"
	"gorm.io/gorm/clause"
)

// deferAll pauses a tenant with n messages, and lets a worker move them out of the way. It returns
// the tenant's lane.
func deferAll(t *testing.T, db *gorm.DB, n int) outbox.Lane {
	t.Helper()
	lane := outbox.Lane{Topic: "email", TenantID: "a"}
	m := rig.Mail("x")
	m.TenantID = lane.TenantID
	rig.Enqueue(t, db, slices.Repeat([]outbox.Message{m}, n)...)
	require.NoError(t, outbox.Pause(db, lane, outbox.PauseOptions{}))
	require.Zero(t, rig.Drain(t, db, &rig.Mailbox{}).Claimed)
	return lane
}

func deferred(t *testing.T, db *gorm.DB) int {
	t.Helper()
	return rig.Scalar[int](t, db, "SELECT count(*) FROM outbox WHERE due_before_hold IS NOT NULL")
}

// lock lets the application lock a message until the returned transaction ends. SQLite has no locks
// on rows.
func lock(t *testing.T, db *gorm.DB, id int64) *gorm.DB {
	t.Helper()
	tx := rig.Begin(t, db)
	if db.Name() != "sqlite" {
		require.NoError(t, tx.Clauses(clause.Locking{Strength: "UPDATE"}).Take(&outbox.Record{}, id).Error)
	}
	return tx
}

// The application may lock a message for as long as it likes. The others do not wait for it, neither
// when a worker defers them nor when the tenant is resumed.
func TestLanes_ALockedMessageDelaysNoOther(t *testing.T) {
	rig.EachEngine(t, gorm.Config{}, func(t *testing.T, db *gorm.DB) {
		const n = 5500
		last := rig.Enqueue(t, db, rig.Mail("of another tenant"))[0].ID
		require.Equal(t, 1, rig.Drain(t, db, &rig.Mailbox{}).Sent)
		app := lock(t, db, last)
		require.NoError(t, app.Rollback().Error)
		lane := deferAll(t, db, n)
		require.Equal(t, n, deferred(t, db))
		if db.Name() == "sqlite" {
			resumed, err := outbox.Resume(db, lane)
			require.NoError(t, err)
			require.True(t, resumed)
			require.Zero(t, deferred(t, db))
			return
		}

		app = lock(t, db, last+n/2)
		answered := make(chan error, 1)
		go func() {
			_, err := outbox.Resume(db, lane)
			answered <- err
		}()
		rig.Await(t, "all others are due again", func() bool { return deferred(t, db) == 1 })
		require.Empty(t, answered)
		require.NoError(t, app.Rollback().Error)
		require.NoError(t, rig.Wait(t, "Resume returns", answered))
		require.Zero(t, deferred(t, db))

		app = lock(t, db, last+n/2)
		require.NoError(t, outbox.Pause(db, lane, outbox.PauseOptions{}))
		require.Zero(t, rig.Drain(t, db, &rig.Mailbox{}).Claimed, "a worker defers the others")
		require.Equal(t, n-1, deferred(t, db))
		require.NoError(t, app.Rollback().Error)
	})
}

// The process that resumes a tenant may be killed in the middle.
func TestLanes_AnInterruptedResumeLosesNothing(t *testing.T) {
	rig.EachEngine(t, gorm.Config{}, func(t *testing.T, db *gorm.DB) {
		lane := deferAll(t, db, 3)
		rig.Exec(t, db, "DELETE FROM outbox_lanes")
		for _, r := range rig.Records(t, db) {
			require.WithinDuration(t, time.Now().Add(time.Hour), r.DueAt, time.Minute, "they are due by themselves")
		}
		resumed, err := outbox.Resume(db, lane)
		require.NoError(t, err)
		require.False(t, resumed)
		require.Equal(t, 3, rig.Drain(t, db, &rig.Mailbox{}).Sent)
	})
}

// A deferred record can become due by itself, and be claimed while Resume is about to restore it.
// On PostgreSQL, Resume holds no lock between its statements.
func TestLanes_ResumeLeavesAClaimedRecordAlone(t *testing.T) {
	db := rig.NewPostgres(t, gorm.Config{})
	lane := deferAll(t, db, 3)
	pool, err := db.DB()
	require.NoError(t, err)
	claimed := 0
	operator := rig.OpenGorm(t, postgres.New(postgres.Config{Conn: &faultypool.Pool{
		DB: pool,
		Around: func(statement string, _ []any, run func() error) error {
			if strings.Contains(statement, `"due_at"=due_before_hold`) {
				rig.Exec(t, db, "UPDATE outbox SET due_at = created_at WHERE id = 1")
				claimed += rig.Drain(t, db, &rig.Mailbox{}).Sent
			}
			return run()
		},
	}}), gorm.Config{})
	require.NoError(t, operator.Use(outbox.Plugin{}))

	_, err = outbox.Resume(operator, lane)
	require.NoError(t, err)
	require.Equal(t, 1, claimed)
	require.Equal(t, 2, rig.Drain(t, db, &rig.Mailbox{}).Sent)
}
