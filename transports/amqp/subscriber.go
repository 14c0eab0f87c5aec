package amqp

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gorm-outbox/outbox/transports/internal/receiver"
	client "github.com/rabbitmq/amqp091-go"
)

var (
	errConsumerEnded   = errors.New("the connection closed, or the broker cancelled the consumer")
	errStillConnecting = errors.New("the broker's address does not respond; still connecting")
)

// subscriber consumes one queue for [Receive]. This file has its connections and its workers,
// queues.go declares what it needs, and deadletter.go moves the messages that it gives up.
type subscriber struct {
	*receiver.Receiver[client.Delivery]
	cfg ReceiveConfig
	// publisher connects for the first dead letter. A broker that is short of memory stops reading
	// from a connection that publishes, which must not hold up the acknowledgments.
	publisher *Transport
	// waiting is a message that was waiting for the database when the last connection ended.
	waiting atomic.Pointer[client.Delivery]
}

// run consumes on one connection after another, until ctx is done.
func (s *subscriber) run(ctx context.Context) {
	for ctx.Err() == nil {
		s.Pause(ctx, "outbox: not receiving", s.consume(ctx))
		// Each subscription during an outage would count toward the delivery limit, and could keep
		// the queue from a replica that has a database.
		if msg := s.waiting.Swap(nil); msg != nil {
			s.AwaitDatabase(ctx, *msg)
		}
	}
}

// consume handles messages until its connection fails or ctx is done. It does not use the client's
// recovery, with which a late acknowledgment can apply to another message.
func (s *subscriber) consume(ctx context.Context) error {
	conn, err := s.connect(ctx)
	if err != nil {
		return err
	}
	// Closing returns the unacknowledged messages in their order. Cancelling the consumer first
	// would let another replica overtake them.
	disconnect := func() { _ = conn.CloseDeadline(time.Now().Add(closeLimit)) }
	defer disconnect()
	// The client's calls ignore contexts, so a stop interrupts them by closing the connection. Once
	// there are messages, the connection must outlast the stop for their acknowledgments.
	keepOpen := context.AfterFunc(ctx, disconnect)
	messages, closed, err := s.subscribe(conn)
	keepOpen()
	if err != nil {
		return err
	}
	subscribed, end := context.WithCancelCause(ctx)
	go func() { end(cmp.Or(<-closed, client.ErrClosed)) }()

	// The workers do not wait for a dead letter. During a memory alarm, the broker accepts it only
	// after they have made room. The buffer can hold every unacknowledged message.
	dead := make(chan client.Delivery, s.prefetch())
	var moving sync.WaitGroup
	moving.Go(func() { end(s.moveDeadLetters(subscribed, conn, dead)) })
	work := func(ctx context.Context) error { return s.work(ctx, messages, dead) }
	end(s.Workers(subscribed, work))
	close(dead)
	moving.Wait()
	return context.Cause(subscribed)
}

// connect opens a connection, and reports a failure for as long as that takes too long. If a
// firewall drops the packets, the system gives up only after two minutes, which is too rare for an
// alert. A deadline would shut out a client whose name lookups are slow.
func (s *subscriber) connect(ctx context.Context) (*client.Connection, error) {
	stop := receiver.KeepAlive(handshakeLimit+time.Second, func() {
		s.Logger.ErrorContext(ctx, "outbox: not receiving", "error", errStillConnecting)
		s.Observer().BrokerFailed()
	})
	defer stop()
	return s.publisher.cfg.dial(ctx)
}

// subscribe declares what is missing, and starts to consume. closed reports why the broker or the
// network has ended the subscription.
func (s *subscriber) subscribe(
	conn *client.Connection,
) (messages <-chan client.Delivery, closed <-chan *client.Error, err error) {
	if err := s.declare(conn); err != nil {
		return nil, nil, err
	}
	ch, err := conn.Channel()
	if err != nil {
		return nil, nil, err
	}
	closed = ch.NotifyClose(make(chan *client.Error, 1))
	if err := ch.Qos(s.prefetch(), 0, false); err != nil {
		return nil, nil, err
	}
	messages, err = ch.Consume(s.cfg.Queue, "", false, false, false, false, nil)
	return messages, closed, err
}

// prefetch returns how many messages may be unacknowledged. Even if each handler takes its whole
// timeout, the last one ends within RabbitMQ's consumer timeout of 30 minutes.
func (s *subscriber) prefetch() int {
	perWorker := max(1, int(25*time.Minute/s.Timeout))
	return min(max(10, 2*s.Concurrency), perWorker*s.Concurrency)
}

// work handles one message after another, until the subscription fails or ctx is done.
func (s *subscriber) work(
	ctx context.Context, messages <-chan client.Delivery, dead chan<- client.Delivery,
) error {
	for ctx.Err() == nil {
		select {
		case msg, ok := <-messages:
			if !ok {
				return errConsumerEnded
			}
			if err := s.settle(ctx, restoreRoute(msg, s.cfg.Queue), dead); err != nil {
				return err
			}
		case <-ctx.Done():
		}
	}
	return nil
}

// settle passes a message to the handler, and carries out the decision. A released message needs no
// response, because the connection is about to close.
func (s *subscriber) settle(
	ctx context.Context, msg client.Delivery, dead chan<- client.Delivery,
) error {
	switch decision := s.Handle(ctx, msg); {
	case decision.Action == receiver.Acknowledge:
		return msg.Ack(false)
	case decision.Action == receiver.GiveUp && s.cfg.HasDeadLetterExchange:
		return msg.Reject(false)
	case decision.Action == receiver.GiveUp:
		dead <- msg
	case decision.Outage:
		kept := msg // the address of msg itself would move every message to the heap
		s.waiting.Store(&kept)
	}
	return nil
}
