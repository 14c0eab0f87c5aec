package outbox_test

import (
	"context"
	"testing"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/outboxtest"
	"github.com/gorm-outbox/outbox/outboxtest/sqlitetest"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

func TestStopWaitsForTheOutcomeOfARunningAttempt(t *testing.T) {
	for _, cancelFirst := range []bool{false, true} {
		db := sqlitetest.Open(t)
		require.NoError(t, db.Transaction(func(tx *gorm.DB) error {
			_, err := outbox.Enqueue(tx, outbox.Message{Topic: "email"})
			return err
		}))
		sending, stopping := make(chan struct{}), make(chan struct{})
		send := func(context.Context, outbox.Delivery) (string, error) {
			close(sending)
			<-stopping
			return "", nil
		}
		processor, err := outbox.NewProcessor(db, outbox.ProcessorConfig{
			Transports: map[string]outbox.Transport{"email": outbox.TransportFunc(send)},
		})
		require.NoError(t, err)
		ctx, cancel := context.WithCancel(t.Context())
		stop := processor.Start(ctx)
		<-sending
		if cancelFirst {
			cancel()
		}
		go close(stopping)
		stop()
		require.Equal(t, outbox.StatusSent, outboxtest.RequireEnqueued(t, db, outboxtest.Match{}).Status)
		stop()
		cancel()
	}
}
