package watermill_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/gorm-outbox/outbox/internal/handback"
	"github.com/gorm-outbox/outbox/internal/testnet"
	"github.com/gorm-outbox/outbox/transports/watermill"
	"github.com/stretchr/testify/require"
)

func TestAStopHandsBackTheMessagesThatWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		slow := publisher(func(string, *message.Message) error { time.Sleep(2 * time.Second); return nil })
		transport := newTransport(t, watermill.Config{Publisher: slow, Concurrency: 1})
		attempt, stop := testnet.Stoppable(t)
		midway := attempt()
		_, err := transport.Send(midway, order)
		require.NoError(t, err)

		errs := make(chan error)
		for i := range 3 {
			ctx := attempt()
			if i == 2 {
				ctx = midway
			}
			go func() {
				_, err := transport.Send(ctx, order)
				errs <- err
			}()
			synctest.Wait()
		}
		stop()

		require.Equal(t, handback.Failure(), <-errs)
		require.NoError(t, <-errs, "it was being published")
		require.NoError(t, <-errs, "its attempt had already published a message")
		_, err = transport.Send(attempt(), order)
		require.NoError(t, err, "it need not wait")
	})
}
