package contract

import (
	"context"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/outboxtest"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

// planTomorrow replaces a delivery with a message that is due in a day.
func planTomorrow(ctx context.Context, t *testing.T, db *gorm.DB, d outbox.Delivery) {
	next := update(d.Type, 2)
	next.OrderingKey, next.ScheduledFor = d.OrderingKey, time.Now().Add(24*time.Hour)
	assert.NoError(t, db.WithContext(ctx).Transaction(func(tx *gorm.DB) error {
		_, err := outbox.Enqueue(tx, next)
		return err
	}))
}

func checkReplaceFromOwnAttempt(t *testing.T, db *gorm.DB) {
	install(t, db)
	plan := func(ctx context.Context, d outbox.Delivery) { planTomorrow(ctx, t, db, d) }
	fail := outbox.TransportFunc(func(context.Context, outbox.Delivery) (string, error) { return "", errRetry })
	batch := must(outbox.Batch(outbox.BatchConfig{Size: 10},
		func(ctx context.Context, ds []outbox.Delivery) (results []outbox.BatchResult, _ error) {
			for _, d := range ds {
				plan(ctx, d)
				results = append(results, outbox.BatchResult{Err: errRetry})
			}
			return results, nil
		}))(t)
	for name, planning := range map[string]outbox.TopicConfig{
		"transport": {Transport: outbox.TransportFunc(func(ctx context.Context, d outbox.Delivery) (string, error) {
			plan(ctx, d)
			return "", errRetry
		})},
		"batch": {Transport: batch},
		"Before": {Transport: fail, Before: func(ctx context.Context, d outbox.Delivery) outbox.Decision {
			plan(ctx, d)
			return outbox.Decision{}
		}},
	} {
		cfg := configure(nil)
		cfg.Transports, cfg.Topics = nil, map[string]outbox.TopicConfig{topic: planning}
		today := ids(enqueue(t, db, keyedUpdate(name+" a", 1), keyedUpdate(name+" b", 1)))
		requireSummary(t, outbox.Summary{Claimed: 2, Retried: 2}, once(t, db, cfg))
		for _, id := range today {
			require.Nil(t, record(t, db, id).CancelledAt, name)
		}

		outboxtest.Elapse(t, db, time.Hour)
		requireSummary(t, outbox.Summary{Claimed: 2, Retried: 2}, once(t, db, cfg)) // it plans again
		outboxtest.Elapse(t, db, time.Hour)
		require.Equal(t, []string{"1", "1"}, versions(deliverAll(t, db)), name)
		outboxtest.Elapse(t, db, 24*time.Hour)
		require.Equal(t, []string{"2", "2"}, versions(deliverAll(t, db)), name)
	}
}

func checkReplaceFromAnotherAttempt(t *testing.T, db *gorm.DB) {
	install(t, db)
	enqueue(t, db, keyedUpdate("other", 1))
	other := pull(t, db, 1)[0]
	enqueue(t, db, keyedUpdate("own", 1))
	send := outbox.TransportFunc(func(ctx context.Context, _ outbox.Delivery) (string, error) {
		planTomorrow(ctx, t, db, other.Delivery)
		return "", nil
	})
	require.Equal(t, 1, once(t, db, configure(send)).Sent)
	require.Equal(t, outbox.StatusCancelled, must(outbox.Fail(db, other.Token, errRetry))(t))
}
