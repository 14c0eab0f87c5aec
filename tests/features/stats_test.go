package features

import (
	"context"
	"errors"
	"log/slog"
	"testing"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

// withdrawMessages ends messages in every way that is not a failure, after two that have failed.
func withdrawMessages(t *testing.T, db *gorm.DB) {
	t.Helper()
	p, err := outbox.NewProcessor(db, outbox.ProcessorConfig{
		Logger: slog.New(slog.DiscardHandler),
		Topics: map[string]outbox.TopicConfig{"email": {
			Transport: rig.ByType, OnDead: outbox.OnDeadBlock,
			Before: func(_ context.Context, d outbox.Delivery) outbox.Decision {
				if d.Type == "price" {
					return outbox.Decision{Err: errors.New("unavailable")}
				}
				return outbox.Decision{Drop: d.Type == "suppressed"}
			},
		}},
	})
	require.NoError(t, err)
	blocking := rig.Mail("rejected")
	blocking.OrderingKey = "order:1"
	price := outbox.Message{Topic: "email", Type: "price", OrderingKey: "product:1", Replace: true}
	keyed := price
	keyed.IdempotencyKey = "v2"
	rig.Enqueue(t, db, rig.Mail("rejected"), blocking, rig.Mail("sent"))
	p.ProcessOnce(t.Context())
	rig.Enqueue(t, db, rig.Mail("suppressed"), rig.Mail("retried"), price)
	p.ProcessOnce(t.Context())
	rig.Enqueue(t, db, keyed, price, rig.Mail("redacted"))
	_, err = outbox.Redact(db, outbox.CancelOptions{Filter: outbox.Filter{Type: "redacted", Many: true}})
	require.NoError(t, err)
	cancelled, err := outbox.CancelAll(db, outbox.CancelOptions{Filter: outbox.Filter{All: true}})
	require.NoError(t, err)
	require.EqualValues(t, 2, cancelled)
}

func requireTwoFailures(t *testing.T, db *gorm.DB) {
	t.Helper()
	backlog, err := outbox.Backlog(db)
	require.NoError(t, err)
	require.Equal(t, []outbox.TopicStats{{Topic: "email", Rejected: 2, BlockedKeys: 1}}, backlog)
	stats, err := outbox.StatsUpTo(db, 10)
	require.NoError(t, err)
	require.EqualValues(t, 2, stats[0].Rejected)
	groups, err := outbox.Failures(db, outbox.Filter{All: true})
	require.NoError(t, err)
	require.Len(t, groups, 1)
	require.EqualValues(t, 2, groups[0].Count)
	require.False(t, groups[0].Last.Before(groups[0].First))
}

func TestStatisticsDoNotReadWithdrawnRecords(t *testing.T) {
	rig.EachEngine(t, gorm.Config{}, func(t *testing.T, db *gorm.DB) {
		withdrawMessages(t, db)
		count := func(tx *gorm.DB) { requireTwoFailures(t, tx) }
		analyze(t, db)
		few := measure(t, db, count) // MySQL also counts the rows that SHOW INDEX reads
		multiply(t, db, "type <> 'rejected'", 9)
		analyze(t, db)
		c := measure(t, db, count)
		require.Less(t, c.rows-few.rows, 100, "with 512 records of each kind instead of one")
		require.NotContains(t, c.plans, "outbox_dead")

		cancelled, err := outbox.List(db, outbox.ListOptions{
			Filter: outbox.Filter{Statuses: []outbox.Status{outbox.StatusCancelled}, Many: true},
		})
		require.NoError(t, err)
		require.Nil(t, cancelled[0].BlocksKey)
	})
}

// A migration skips the index on a large table, and earlier releases do not mark records.
func TestStatisticsAreExactWithoutTheIndexOfFailures(t *testing.T) {
	rig.EachEngine(t, gorm.Config{}, func(t *testing.T, db *gorm.DB) {
		withdrawMessages(t, db)
		rig.Exec(t, db, "UPDATE outbox SET blocks_key = NULL WHERE NOT blocks_key")
		requireTwoFailures(t, db)
		require.NoError(t, db.Migrator().DropIndex(&outbox.Record{}, "outbox_failed"))
		requireTwoFailures(t, db)
	})
}
