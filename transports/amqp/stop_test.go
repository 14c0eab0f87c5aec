package amqp_test

import (
	"testing"

	"github.com/gorm-outbox/outbox/internal/handback"
	"github.com/gorm-outbox/outbox/internal/testnet"
	"github.com/gorm-outbox/outbox/transports/amqp"
	"github.com/gorm-outbox/outbox/transports/transporttest"
	"github.com/stretchr/testify/require"
)

func TestAStopHandsBackTheMessagesThatWaitForAChannel(t *testing.T) {
	b := theBroker(t)
	b.exchange(t, "stopping")
	proxy := transporttest.NewProxy(t, b.Addr())
	transport := newTransport(t, amqp.Config{URL: b.url(proxy.Addr()), Exchange: "stopping", Channels: 1})
	attempt, stop := testnet.Stoppable(t)
	midway := attempt()
	_, err := transport.Send(midway, order)
	require.NoError(t, err)

	proxy.Hold()
	stop()
	const senders = 3
	errs, second := make(chan error, senders), make(chan error, 1)
	for range senders {
		go func() {
			_, err := transport.Send(attempt(), order)
			errs <- err
		}()
	}
	go func() {
		_, err := transport.Send(midway, order)
		second <- err
	}()

	for range senders - 1 { // the last one may have got the channel
		require.Equal(t, handback.Failure(), <-errs)
	}
	proxy.Pass()
	if err := <-errs; err != nil {
		require.Equal(t, handback.Failure(), err)
	}
	require.NoError(t, <-second, "its attempt had already published a message")
}
