package enqueue

import (
	"context"
	"testing"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

// A worker that remembered the last ID would miss this message.
func TestALowerIDThatCommitsLaterIsDeliveredNextRound(t *testing.T) {
	db := rig.NewPostgres(t, gorm.Config{})
	t1 := rig.Begin(t, db)
	low, err := outbox.Enqueue(t1, rig.Mail("low"))
	require.NoError(t, err)
	high := rig.Enqueue(t, db, rig.Mail("high"))[0]
	require.Less(t, low.ID, high.ID)

	box := &rig.Mailbox{}
	require.Equal(t, outbox.Summary{Claimed: 1, Sent: 1}, rig.Drain(t, db, box))
	require.Equal(t, []string{"high"}, box.Types())
	require.NoError(t, t1.Commit().Error)
	require.Equal(t, outbox.Summary{Claimed: 1, Sent: 1}, rig.Drain(t, db, box))
	require.Equal(t, []string{"low", "high"}, box.Types())
}

// During a backlog, Run claims from the due time that it has reached. A message with an earlier one
// that commits later is delivered too.
func TestALateCommitBelowTheFloorIsDelivered(t *testing.T) {
	db := rig.NewPostgres(t, gorm.Config{})
	t1 := rig.Begin(t, db)
	_, err := outbox.Enqueue(t1, rig.Mail("low"))
	require.NoError(t, err)

	box, reached, low := &rig.Mailbox{}, make(chan struct{}), make(chan struct{})
	transport := outbox.TransportFunc(func(ctx context.Context, d outbox.Delivery) (string, error) {
		switch d.Type {
		case "low":
			close(low)
		case "reached":
			close(reached)
		default: // the backlog never ends
			if err := zoneEnqueue(db, rig.Mail("more")); err != nil {
				return "", err
			}
		}
		return box.Send(ctx, d)
	})
	for range 20 {
		rig.Enqueue(t, db, rig.Mail("more"))
	}
	rig.Enqueue(t, db, rig.Mail("reached"))
	p, err := outbox.NewProcessor(db, outbox.ProcessorConfig{
		Transports: map[string]outbox.Transport{"email": transport}, BatchSize: 4, Concurrency: 4,
	})
	require.NoError(t, err)
	ctx, stop := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- p.Run(ctx) }()
	rig.Wait(t, "the cursor is passed", reached)
	require.NoError(t, t1.Commit().Error)
	rig.Wait(t, "the late message", low)
	stop()
	require.NoError(t, <-ended)
}
