package worker

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
)

// The wait reaches the column due_at unchanged, also after a thousand attempts.
func TestAThousandthAttemptWaitsLikeATenth(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	r.Enqueue(2, outbox.Message{MaxAttempts: 1000})
	r.Exec("UPDATE outbox SET attempts = CASE WHEN id = (SELECT min(id) FROM outbox) THEN 9 ELSE 998 END")
	p := r.Processor(r.Open(), outbox.ProcessorConfig{
		Transports: rig.Only(func(context.Context, outbox.Delivery) (string, error) { return "", errors.New("busy") }),
		Backoff:    policy.Backoff{Max: time.Hour},
	})

	require.Equal(t, outbox.Summary{Claimed: 2, Retried: 2}, rig.Counts(p.ProcessOnce(t.Context())))
	for _, record := range r.Records() {
		require.InDelta(t, time.Hour.Seconds(), record.DueAt.Sub(record.UpdatedAt).Seconds(), 0.2*time.Hour.Seconds()+1)
	}
	require.Zero(t, p.ProcessOnce(t.Context()).Claimed, "a loop without a wait")
}
