package amqp_test

import (
	"context"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/transports/amqp"
	client "github.com/rabbitmq/amqp091-go"
	"github.com/stretchr/testify/require"
)

// checkConfig returns the error of a Receive that is stopped before it can connect.
func checkConfig(cfg amqp.ReceiveConfig, handler outbox.Transport) error {
	stopped, stop := context.WithCancel(context.Background())
	stop()
	return amqp.Receive(stopped, cfg, handler)
}

func TestReceiveReportsEveryProblemOfItsConfig(t *testing.T) {
	long := strings.Repeat("x", 256)
	err := checkConfig(amqp.ReceiveConfig{
		URL:         "amqp://app:private@broker.invalid:port",
		Bindings:    map[string][]string{"": {"a"}, "keyless": nil, "shop": {"a", long}, long + "x": {"a"}},
		Concurrency: 1001, Timeout: time.Millisecond,
	}, nil)
	require.ErrorIs(t, err, outbox.ErrInvalid)
	for _, problem := range []string{
		"amqp.Receive", "URL must be", "Queue has 0 bytes", "an exchange in Bindings has 0 bytes",
		"an exchange in Bindings has 257 bytes", `no routing key for the exchange "keyless"`,
		`a routing key for the exchange "shop" has 256 bytes`,
		"the handler is nil", "Concurrency is 1001", "Timeout is 1ms",
	} {
		require.ErrorContains(t, err, problem)
	}
	require.NotContains(t, err.Error(), "private")
}

func TestReceiveAcceptsNamesUpToTheirLimits(t *testing.T) {
	handler := outbox.TransportFunc(func(context.Context, outbox.Delivery) (string, error) { return "", nil })
	longest := strings.Repeat("x", 255)
	for _, test := range []struct {
		queue              string
		ownExchange, valid bool
	}{
		{longest[:250], false, true}, {longest[:251], false, false}, // ".dead" must fit
		{longest, true, true}, {longest + "x", true, false},
		{"amq.gen-1", true, true}, {"amq.gen-1", false, false}, {"amq", false, false},
	} {
		err := checkConfig(amqp.ReceiveConfig{
			URL: "amqp://broker.invalid", Queue: test.queue, HasDeadLetterExchange: test.ownExchange,
			Bindings: map[string][]string{longest: {longest, ""}},
		}, handler)
		require.Equal(t, test.valid, err == nil, "%+v: %v", test, err)
	}
}

// deadLettersTo returns the arguments with which the broker moves rejected messages to a queue.
func deadLettersTo(queue string, args client.Table) client.Table {
	args["x-dead-letter-exchange"], args["x-dead-letter-routing-key"] = "", queue
	return args
}

func TestReceiveUsesAnExistingQueueAsItIs(t *testing.T) {
	t.Parallel()
	kinds := map[string]func() client.Table{
		"classic": func() client.Table { return client.Table{"x-max-priority": 5, "x-message-ttl": 3_600_000} },
		"quorum":  func() client.Table { return client.Table{"x-queue-type": "quorum", "x-delivery-limit": 3} },
	}
	for kind, arguments := range kinds {
		for name, test := range map[string]struct{ has, says bool }{
			"no-exchange": {false, false}, "own-exchange": {true, true}, "unmentioned-exchange": {true, false},
		} {
			t.Run(kind+"-"+name, func(t *testing.T) {
				c := newConsumer(t)
				args, own := arguments(), c.otherQueue()
				if test.has {
					args = deadLettersTo(own, args)
				}
				c.declareQueue(c.queue, args)
				c.send("backlog")
				// Declaring this exchange as a topic exchange would fail.
				bindings := map[string][]string{"amq.direct": {c.queue}}
				c.start(amqp.ReceiveConfig{Bindings: bindings, HasDeadLetterExchange: test.says}, rejectBad)
				c.awaitHandled("backlog")
				c.publish("amq.direct", c.queue, events("bad", "good")...)
				c.awaitHandled("backlog", "good")
				if test.says {
					require.Equal(t, "bad", c.take(own).MessageId)
					c.requireNoQueue(c.dead)
				} else {
					require.Equal(t, "bad", c.take(c.dead).MessageId)
				}
				c.finish(0)
				c.awaitQueue(own, 0, 0)
				c.declareQueue(c.queue, args) // its owner can still start
			})
		}
	}
}

// declareAsTheOldExample declares the queues of release 0.15's example/rabbitmq/consumer.
func (c *consumer) declareAsTheOldExample() {
	c.declareQueue(c.dead, client.Table{"x-queue-type": "quorum", "x-delivery-limit": math.MaxInt32})
	c.declareQueue(c.queue, deadLettersTo(c.dead, client.Table{
		"x-queue-type": "quorum", "x-delivery-limit": 20,
		"x-dead-letter-strategy": "at-least-once", "x-overflow": "reject-publish",
	}))
}

func TestReceiveTakesOverTheQueueOfTheOldExample(t *testing.T) {
	t.Parallel()
	c := newConsumer(t)
	c.declareAsTheOldExample()
	require.NoError(t, c.on(func(ch *client.Channel) error {
		require.NoError(t, ch.ExchangeDeclare("old-shop", "topic", true, false, false, false, nil))
		return ch.QueueBind(c.queue, "orders.placed", "old-shop", false, nil)
	}))
	c.publish("old-shop", "orders.placed", events("bad", "backlog")...)
	c.start(amqp.ReceiveConfig{Bindings: map[string][]string{"old-shop": {"orders.placed", "orders.paid"}}}, rejectBad)
	c.awaitHandled("backlog")
	c.publish("old-shop", "orders.paid", events("paid")...)
	c.awaitHandled("backlog", "paid")
	c.awaitQueue(c.dead, 0, 1)
	c.finish(0)
	c.declareAsTheOldExample() // a rollback can still start
}

func TestReceiveCreatesAQueueThatKeepsTheOrderUnlessItIsConcurrent(t *testing.T) {
	t.Parallel()
	for name, concurrency := range map[string]int{"default": 0, "concurrent": 2} {
		t.Run(name, func(t *testing.T) {
			c := newConsumer(t)
			bindings := map[string][]string{c.queue: {"orders.*"}}
			c.start(amqp.ReceiveConfig{Bindings: bindings, Concurrency: concurrency}, rejectBad)
			c.awaitQueue(c.queue, 1, 0)
			c.publish(c.queue, "orders.placed", events("good")...)
			c.awaitHandled("good")
			c.declareQueue(c.dead, client.Table{"x-queue-type": "quorum", "x-delivery-limit": math.MaxInt32})
			c.declareQueue(c.queue, deadLettersTo(c.dead, client.Table{
				"x-queue-type": "quorum", "x-delivery-limit": 20, "x-single-active-consumer": concurrency == 0,
				"x-dead-letter-strategy": "at-least-once", "x-overflow": "reject-publish",
			}))
		})
	}
}

func TestReceiveLogsAMisspelledQueueAndDoesNotCreateIt(t *testing.T) {
	t.Parallel()
	c := newConsumer(t)
	c.start(amqp.ReceiveConfig{}, rejectBad)
	c.awaitLog(logNotReceiving)
	require.Contains(t, c.logged(), "no queue '"+c.queue+"'")
	c.requireNoQueue(c.queue)
	c.requireNoQueue(c.dead)

	c.declareQueue(c.queue, nil) // the name was right after all
	c.send("good")
	c.awaitHandled("good")
}

func TestReceiveAsAUserWhoMayOnlyRead(t *testing.T) {
	t.Parallel()
	b := theBroker(t)
	reader := "reader-" + time.Now().Format("150405.000") // the test may be repeated on one broker
	b.ctl(t, "add_user", reader, "private")
	b.ctl(t, "set_permissions", reader, "^$", "^$", ".*")
	url := "amqp://" + reader + ":private@" + b.Addr()

	t.Run("rejects to the queue's own exchange", func(t *testing.T) {
		c := newConsumer(t)
		own := c.otherQueue()
		c.declareQueue(c.queue, deadLettersTo(own, client.Table{}))
		c.send("bad", "good")
		c.start(amqp.ReceiveConfig{URL: url, HasDeadLetterExchange: true}, rejectBad)
		c.awaitHandled("good")
		require.Equal(t, "bad", c.take(own).MessageId)
		c.finish(0)
	})
	t.Run("logs that it cannot create the dead-letter queue", func(t *testing.T) {
		c := newConsumer(t)
		c.declareQueue(c.queue, nil)
		c.send("bad", "good")
		c.start(amqp.ReceiveConfig{URL: url}, rejectBad)
		c.awaitLog(logNotReceiving)
		require.Contains(t, c.logged(), "ACCESS_REFUSED")
		c.finish(2)
	})
	t.Run("keeps a dead letter that it cannot publish", func(t *testing.T) {
		c := newConsumer(t)
		c.declareQueue(c.queue, nil)
		c.declareQueue(c.dead, nil)
		c.send("bad", "good")
		c.start(amqp.ReceiveConfig{URL: url}, rejectBad)
		c.awaitHandled("good")
		c.awaitLog(logCannotPublish)
		require.Contains(t, c.logged(), "403")
		c.finish(1)
		require.Equal(t, "bad", c.take(c.queue).MessageId)
	})
}
