package upgrade

import (
	"context"
	"strings"
	"testing"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/tests/internal/citus"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

// withOldMarks is the commit whose dumps have the mark of Cancel in expires_at.
const withOldMarks = "a8bdae15"

// checkMarks checks what has become of the messages of writeMarks after a migration.
func checkMarks(t *testing.T, db *gorm.DB, old bool) {
	var records []outbox.Record
	require.NoError(t, db.Order("id").Find(&records, "topic = 'marks'").Error)
	require.Len(t, records, 4)
	for _, r := range records {
		require.NotNil(t, r.CancelledAt, r.Type)
		require.False(t, r.CancelledAt.Before(r.CreatedAt), r.Type)
		switch {
		case r.Type == "sent without expiry":
			require.Nil(t, r.ExpiresAt)
		case r.Type == "still claimed" && old: // an earlier worker may hold it
			require.WithinDuration(t, markedExpiry.AddDate(-800, 0, 0), *r.ExpiresAt, 0)
		default:
			require.WithinDuration(t, markedExpiry, *r.ExpiresAt, 0, r.Type)
		}
	}

	again := featureMessage("marks", "again")
	again.IdempotencyKey = "still claimed"
	require.True(t, rig.Enqueue(t, db, again)[0].New, "the cancelled message has given up its key")
	claimed, err := outbox.Claim(db, outbox.ClaimOptions{Topic: "marks", Owner: "agent", Limit: 10})
	require.NoError(t, err)
	require.Len(t, claimed, 1)
	require.Equal(t, "again", claimed[0].Type)
	require.Equal(t, 1, rig.Scalar[int](t, db,
		"SELECT count(*) FROM outbox WHERE type = 'still claimed' AND status = 'cancelled'"))

	if old { // it has left the dead update unmarked, until the next one comes
		update := featureMessage("updates", "update")
		update.OrderingKey, update.Replace = "product:2", true
		rig.Enqueue(t, db, update)
	}
	n, err := outbox.Redrive(db, outbox.RedriveOptions{Filter: outbox.Filter{Topic: "updates", Many: true}})
	require.NoError(t, err)
	require.Zero(t, n)
}

// Whichever step of the plan was the last, either way of migrating finishes the conversion.
func TestAnInterruptedMigrationStillConvertsTheMarks(t *testing.T) {
	t.Parallel()
	for _, engine := range engines {
		t.Run(engine, func(t *testing.T) {
			t.Parallel()
			statements := planned(t, load(t, withOldMarks+"-"+engine))
			for last, statement := range statements {
				if !strings.Contains(statement, "cancelled_at") && !strings.Contains(statement, "replaced_at") {
					continue
				}
				for _, byPlan := range []bool{false, true} {
					d := load(t, withOldMarks+"-"+engine)
					d.run(t, statements[:last+1])
					if byPlan {
						d.run(t, planned(t, d))
					}
					require.NoError(t, d.Use(outbox.Plugin{SkipMigrate: byPlan}))
					require.Empty(t, planned(t, d))
					checkMarks(t, d.DB, true)
				}
			}
		})
	}
}

func TestAProcessorNeedsTheColumnsOfTheMarks(t *testing.T) {
	t.Parallel()
	for _, engine := range engines {
		d := load(t, withOldMarks+"-"+engine)
		require.NoError(t, d.Use(outbox.Plugin{SkipMigrate: true}))
		require.ErrorIs(t, d.newProcessor(), outbox.ErrNotInstalled, engine)
		require.NoError(t, outbox.Migrate(d.DB))
		require.NoError(t, d.newProcessor(), engine)
		require.True(t, d.Migrator().HasIndex("outbox", "outbox_failed_keys"), "running workers need it")
	}
}

// planned returns the statements of the migration plan.
func planned(t *testing.T, d database) []string {
	steps, err := outbox.Plugin{}.MigrationPlan(d.DB)
	require.NoError(t, err)
	return statementsOf(strings.Join(steps, ""))
}

func statementsOf(script string) []string {
	statements := strings.SplitAfter(script, ";\n")
	return statements[:len(statements)-1]
}

// run runs statements on one connection.
func (d database) run(t *testing.T, statements []string) {
	require.NoError(t, d.Connection(func(conn *gorm.DB) error {
		for _, statement := range statements {
			if d.Name() == "postgres" {
				require.NoError(t, citus.Refusal(statement), statement)
			}
			rig.Exec(t, conn, statement)
		}
		return nil
	}))
}

func TestALockedMarkHoldsUpNeitherEnqueueNorTheOtherMarks(t *testing.T) {
	t.Parallel()
	for _, engine := range []string{"postgres", "mysql", "mariadb"} {
		t.Run(engine, func(t *testing.T) {
			t.Parallel()
			d := load(t, withOldMarks+"-"+engine)
			grow(t, d)
			rig.Exec(t, d.DB, "UPDATE outbox SET id = id + 1000000 WHERE topic = 'marks'") // in the last range
			for _, statement := range planned(t, d) {
				if strings.Contains(statement, "ADD COLUMN") { // the lock below would hold it up
					rig.Exec(t, d.DB, statement)
				}
			}
			id := rig.Scalar[int64](t, d.DB, "SELECT id FROM outbox WHERE type = 'sent anyway'")
			locker := rig.Begin(t, d.DB)
			rig.Scalar[int64](t, locker, "SELECT id FROM outbox WHERE id = ? FOR UPDATE", id)
			require.NoError(t, d.Use(outbox.Plugin{SkipMigrate: true}))

			started := make(chan error, 1)
			ctx, giveUp := context.WithCancel(t.Context())
			defer giveUp()
			go func() { started <- outbox.Migrate(d.WithContext(ctx)) }()
			rig.Await(t, "the other marks are converted", func() bool {
				return rig.Scalar[int](t, d.DB, "SELECT count(cancelled_at) FROM outbox") == 3
			})
			reuse := featureMessage("others", "reuse")
			reuse.IdempotencyKey = "stopped"
			require.True(t, rig.Enqueue(t, d.DB, reuse)[0].New)
			giveUp()
			require.Error(t, <-started)

			require.NoError(t, locker.Rollback().Error)
			require.NoError(t, outbox.Migrate(d.DB))
			checkMarks(t, d.DB, true)
		})
	}
}

// A scan that locks would wait for the open transaction, and every later Enqueue would wait for it.
func TestThePlannedConversionLocksOnlyTheMarks(t *testing.T) {
	t.Parallel()
	for _, engine := range []string{"postgres", "mysql", "mariadb"} {
		d := load(t, withOldMarks+"-"+engine)
		steps, err := outbox.Plugin{}.MigrationPlan(d.DB)
		require.NoError(t, err)
		require.NoError(t, d.Use(outbox.Plugin{SkipMigrate: true}))
		d.run(t, statementsOf(steps[0]))
		open := rig.Begin(t, d.DB)
		_, err = outbox.Enqueue(open, rig.Mail("uncommitted"))
		require.NoError(t, err)
		d.run(t, statementsOf(steps[1]))
		require.Equal(t, 4, rig.Scalar[int](t, d.DB, "SELECT count(cancelled_at) FROM outbox"), engine)
	}
}
