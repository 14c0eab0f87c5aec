package amqp_test

import (
	"context"
	"database/sql/driver"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/transports/amqp"
	"github.com/gorm-outbox/outbox/transports/transporttest"
	client "github.com/rabbitmq/amqp091-go"
	"github.com/stretchr/testify/require"
)

func TestNothingIsAcknowledgedBeforeTheHandlerReturns(t *testing.T) {
	t.Parallel()
	c := newConsumer(t)
	c.declareQueue(c.queue, nil)
	c.send("1", "2")
	proxy := transporttest.NewProxy(t, c.broker.Addr())
	var running atomic.Bool
	c.start(amqp.ReceiveConfig{URL: c.broker.url(proxy.Addr())}, func(context.Context, outbox.Delivery) error {
		running.Store(true)
		<-t.Context().Done()
		return nil
	})
	eventually(t, running.Load)
	c.awaitQueue(c.queue, 1, 0)
	proxy.Refuse() // as if the process had crashed
	c.awaitQueue(c.queue, 0, 2)
}

func TestAStopAcknowledgesAHandlerThatFinishesAndReturnsAnInterruptedEvent(t *testing.T) {
	t.Parallel()
	c := newConsumer(t)
	c.declareQueue(c.dead, nil)
	c.declareQueue(c.queue, deadLettersTo(c.dead, client.Table{}))
	c.send("finishes", "interrupted", "prefetched")
	var running atomic.Int32
	stopped, announceStop := context.WithCancel(t.Context())
	defer announceStop()
	cfg := amqp.ReceiveConfig{Concurrency: 2, HasDeadLetterExchange: true}
	c.start(cfg, func(ctx context.Context, d outbox.Delivery) error {
		running.Add(1)
		if d.MessageID == "interrupted" {
			<-ctx.Done()
			return errUnwanted
		}
		<-stopped.Done()
		return ctx.Err()
	})
	eventually(t, func() bool { return running.Load() == 2 })
	c.stop()
	time.Sleep(100 * time.Millisecond) // prolongs the handler's work
	announceStop()

	c.finish(2)
	c.awaitHandled("finishes")
	require.EqualValues(t, 2, running.Load(), "no handler starts after the stop")
	require.Equal(t, []string{"interrupted", "prefetched"}, []string{c.take(c.queue).MessageId, c.take(c.queue).MessageId})
	c.awaitQueue(c.dead, 0, 0)
	require.Empty(t, c.logged())
}

// outlastAnOutage keeps the database down until the handler has failed three times after the end of
// its first subscription. Losing another subscription would exceed the queue's delivery limit.
// onFailure runs in each failed attempt, and beforeRepair before the database comes back.
func outlastAnOutage(c *consumer, url string, onFailure, beforeRepair func()) {
	c.declareQueue(c.queue, client.Table{"x-queue-type": "quorum", "x-delivery-limit": 1})
	ids := numbers(15) // more than the prefetch count
	c.send(ids...)
	var repaired atomic.Bool
	var failures atomic.Int32
	var handled sync.Map
	c.start(amqp.ReceiveConfig{URL: url}, func(_ context.Context, d outbox.Delivery) error {
		if repaired.Load() {
			handled.Store(d.MessageID, true)
			return nil
		}
		if strings.Contains(c.logged(), logNotReceiving) {
			failures.Add(1)
		}
		onFailure()
		return driver.ErrBadConn
	})
	eventually(c.T, func() bool { return failures.Load() >= 3 })
	c.awaitQueue(c.queue, 0, len(ids))
	beforeRepair()
	repaired.Store(true)
	eventually(c.T, func() bool {
		missing := len(ids)
		handled.Range(func(_, _ any) bool { missing--; return true })
		return missing == 0
	})
	c.finish(0)
	c.awaitQueue(c.dead, 0, 0)
}

func TestAnOutageWithLostConnectionsDoesNotUseUpTheDeliveryLimit(t *testing.T) {
	t.Parallel()
	c := newConsumer(t)
	proxy := transporttest.NewProxy(t, c.broker.Addr())
	outlastAnOutage(c, c.broker.url(proxy.Addr()), proxy.Cut, func() {})
}

// The consumer timeout applies to every new channel of the broker, so this test is not parallel.
func TestAnOutageOfSeveralConsumerTimeoutsDoesNotUseUpTheDeliveryLimit(t *testing.T) {
	c := newConsumer(t)
	set := func(timeout, interval time.Duration) {
		c.broker.ctl(t, "eval", fmt.Sprintf("application:set_env(rabbit, consumer_timeout, %d), "+
			"application:set_env(rabbit, channel_tick_interval, %d).", timeout.Milliseconds(), interval.Milliseconds()))
	}
	set(2*time.Second, 100*time.Millisecond)
	restore := sync.OnceFunc(func() { set(30*time.Minute, time.Minute) })
	defer restore()
	outlastAnOutage(c, c.broker.url(c.broker.Addr()), func() {}, restore)
	require.Contains(t, c.logged(), "timed out", "the log must have the broker's reason")
}
