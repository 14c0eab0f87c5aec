package dashboard

import (
	"context"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/stretchr/testify/require"
)

func TestTheMessagePageDescribesAStoppedAttempt(t *testing.T) {
	for category, atMostOnce := range map[string]bool{"timeout": false, "outcome_unknown": true} {
		h, db := open(t, Options{})
		id := enqueue(t, db, 1, outbox.Message{Topic: "email"})
		ctx, stop := context.WithCancel(t.Context())
		hang := func(ctx context.Context, _ outbox.Delivery) (string, error) {
			stop()
			<-ctx.Done()
			return "", ctx.Err()
		}
		p, err := outbox.NewProcessor(db, outbox.ProcessorConfig{
			StopTimeout: time.Millisecond,
			Topics: map[string]outbox.TopicConfig{
				"email": {Transport: outbox.TransportFunc(hang), AtMostOnce: atMostOnce},
			},
		})
		require.NoError(t, err)
		p.ProcessOnce(ctx)
		stop()
		require.Eventually(t, func() bool { return p.Totals().Retried+p.Totals().Failed == 1 },
			time.Minute, time.Millisecond)

		require.Contains(t, pageText(get(t, h, "/messages/"+itoa(id))),
			category+"/stopped (cancelled because the processor was shutting down)")
	}
}
