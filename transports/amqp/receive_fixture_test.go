package amqp_test

import (
	"context"
	"log/slog"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/transports/amqp"
	client "github.com/rabbitmq/amqp091-go"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// Users alert on these messages.
const (
	logNotReceiving  = `level=ERROR msg="outbox: not receiving"`
	logCannotPublish = `level=ERROR msg="outbox: cannot publish to the dead-letter queue; will retry"`
)

// consumer is a service with its own queue, which is named after the test.
type consumer struct {
	*testing.T
	broker      *broker
	admin       *client.Connection // never publishes, so that an alarm does not block it
	queue, dead string
	stop        context.CancelFunc
	running     sync.WaitGroup

	mu      sync.Mutex
	log     strings.Builder
	handled []string // the IDs for which the handler has returned nil
}

// newConsumer declares nothing, and does not start to receive.
func newConsumer(t *testing.T) *consumer {
	b := theBroker(t)
	c := &consumer{T: t, broker: b, queue: t.Name(), dead: t.Name() + ".dead"}
	c.admin = c.connect()
	t.Cleanup(func() {
		c.deleteQueue(c.queue)
		c.deleteQueue(c.dead)
		require.NoError(t, c.admin.Close())
	})
	return c
}

func (c *consumer) connect() *client.Connection {
	conn, err := client.Dial(c.broker.url(c.broker.Addr()))
	require.NoError(c, err)
	return conn
}

// start calls Receive for the consumer's queue. The URL defaults to that of the broker.
func (c *consumer) start(cfg amqp.ReceiveConfig, handle func(context.Context, outbox.Delivery) error) {
	if cfg.URL == "" {
		cfg.URL = c.broker.url(c.broker.Addr())
	}
	cfg.Queue, cfg.Logger = c.queue, slog.New(slog.NewTextHandler(c, nil))
	handler := outbox.TransportFunc(func(ctx context.Context, d outbox.Delivery) (string, error) {
		err := handle(ctx, d)
		if err == nil {
			c.mu.Lock()
			defer c.mu.Unlock()
			c.handled = append(c.handled, d.MessageID)
		}
		return "", err
	})
	ctx, stop := context.WithCancel(c.Context())
	c.stop = stop
	c.running.Go(func() { assert.NoError(c, amqp.Receive(ctx, cfg, handler)) })
	c.Cleanup(func() {
		c.running.Wait()
		assert.NotContains(c, c.logged(), "private")
		if c.Failed() {
			c.Log(c.logged())
		}
	})
}

// rejectBad is a handler that rejects the IDs which start with "bad".
func rejectBad(_ context.Context, d outbox.Delivery) error {
	if strings.HasPrefix(d.MessageID, "bad") {
		return errUnwanted
	}
	return nil
}

// finish stops Receive, and checks how many messages remain in the queue.
func (c *consumer) finish(remaining int) {
	c.Helper()
	c.stop()
	c.running.Wait()
	c.awaitQueue(c.queue, 0, remaining)
}

// Write appends to the log.
func (c *consumer) Write(line []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.log.Write(line)
}

func (c *consumer) logged() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.log.String()
}

func (c *consumer) awaitLog(text string) {
	c.Helper()
	eventually(c.T, func() bool { return strings.Contains(c.logged(), text) })
}

// awaitHandled checks that the first successes of the handler are these.
func (c *consumer) awaitHandled(ids ...string) {
	c.Helper()
	var first []string
	eventually(c.T, func() bool {
		c.mu.Lock()
		defer c.mu.Unlock()
		first = c.handled[:min(len(ids), len(c.handled))]
		return len(first) == len(ids)
	})
	require.Equal(c, ids, first)
}

// on gives call its own channel, which a refusal closes.
func (c *consumer) on(call func(*client.Channel) error) error {
	ch, err := c.admin.Channel()
	if err != nil {
		return err
	}
	defer ch.Close()
	return call(ch)
}

// declareQueue fails if the queue exists with other arguments.
func (c *consumer) declareQueue(name string, args client.Table) {
	c.Helper()
	require.NoError(c, c.on(func(ch *client.Channel) error {
		_, err := ch.QueueDeclare(name, true, false, false, false, args)
		return err
	}))
}

// otherQueue declares a further queue, and returns its name.
func (c *consumer) otherQueue() string {
	name := c.queue + ".other"
	c.declareQueue(name, nil)
	c.Cleanup(func() { c.deleteQueue(name) })
	return name
}

func (c *consumer) deleteQueue(name string) {
	c.Helper()
	require.NoError(c, c.on(func(ch *client.Channel) error {
		_, err := ch.QueueDelete(name, false, false, false)
		return err
	}))
}

func (c *consumer) inspect(name string) (queue client.Queue, err error) {
	err = c.on(func(ch *client.Channel) error {
		queue, err = ch.QueueDeclarePassive(name, true, false, false, false, nil)
		return err
	})
	return queue, err
}

func (c *consumer) requireNoQueue(name string) {
	c.Helper()
	_, err := c.inspect(name)
	require.ErrorContains(c, err, "NOT_FOUND")
}

// awaitQueue waits until a queue exists, with these numbers of consumers and of ready messages.
func (c *consumer) awaitQueue(name string, consumers, messages int) {
	c.Helper()
	eventually(c.T, func() bool {
		queue, err := c.inspect(name)
		return err == nil && queue.Consumers == consumers && queue.Messages == messages
	})
}

// take removes the next message from a queue, which may not exist yet.
func (c *consumer) take(name string) (msg client.Delivery) {
	c.Helper()
	eventually(c.T, func() (ok bool) {
		// RabbitMQ closes a connection that gets from a quorum queue which is still being created.
		if queue, err := c.inspect(name); err != nil || queue.Messages == 0 {
			return false
		}
		return c.on(func(ch *client.Channel) (err error) {
			msg, ok, err = ch.Get(name, true)
			return err
		}) == nil && ok
	})
	return msg
}

// publish returns when the broker has confirmed the messages.
func (c *consumer) publish(exchange, key string, messages ...client.Publishing) {
	c.Helper()
	conn := c.connect()
	defer conn.Close()
	ch, err := conn.Channel()
	require.NoError(c, err)
	require.NoError(c, ch.Confirm(false))
	for _, msg := range messages {
		confirmation, err := ch.PublishWithDeferredConfirm(exchange, key, false, false, msg)
		require.NoError(c, err)
		require.True(c, confirmation.Wait())
	}
}

// send puts events into the consumer's queue.
func (c *consumer) send(ids ...string) {
	c.Helper()
	c.publish("", c.queue, events(ids...)...)
}

func events(ids ...string) (messages []client.Publishing) {
	for _, id := range ids {
		messages = append(messages, client.Publishing{MessageId: id, Body: []byte(`"private"`)})
	}
	return messages
}

func numbers(n int) (ids []string) {
	for i := range n {
		ids = append(ids, strconv.Itoa(i+1))
	}
	return ids
}
