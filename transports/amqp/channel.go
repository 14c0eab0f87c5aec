package amqp

import (
	"context"

	"github.com/gorm-outbox/outbox/policy"
	client "github.com/rabbitmq/amqp091-go"
)

// channel is a channel of the broker. One worker uses it.
type channel struct {
	*client.Channel
	returns chan client.Return
	closes  chan *client.Error
	proven  bool // the broker has confirmed a message on it
	spoiled bool // it must not be used again
}

// publish publishes jobs, reports their results, and returns those that it has not tried.
//
// The first message on a channel is published alone. A missing exchange or permission then closes
// the channel before other messages are in flight, whose outcome would be unknown.
func (ch *channel) publish(ctx context.Context, jobs []*job) (rest []*job) {
	var confirms []*client.DeferredConfirmation
	for rest = jobs; len(rest) > 0 && (ch.proven || len(confirms) == 0); {
		j := rest[0]
		rest = rest[1:]
		confirm, err := ch.PublishWithDeferredConfirm(j.to, j.key, j.must, false, j.msg)
		if err != nil {
			j.result <- publishFailure(err)
			ch.spoiled = true
			break
		}
		confirms = append(confirms, confirm)
	}
	returned := map[published]int{} // reply codes
	var closed error
	for i, confirm := range confirms {
		j := jobs[i]
		if !arrives(confirm.Done(), ctx.Done()) {
			j.result <- unanswered(ctx)
			ch.spoiled = true
			continue
		}
		ch.takeReturns(returned) // the broker returns a message before it confirms it
		switch code, back := returned[published{j.to, j.key, j.msg.MessageId}]; {
		case back:
			j.result <- brokerFailure(code)
		case confirm.Acked():
			ch.proven = true
			j.result <- nil
		case ch.IsClosed():
			if closed == nil {
				closed = ch.closeFailure(i == len(confirms)-1)
			}
			j.result <- closed
		default:
			j.result <- nacked(j.to)
		}
	}
	return rest
}

// arrives waits until done or limit is closed, and reports whether done is.
func arrives(done, limit <-chan struct{}) bool {
	select {
	case <-done:
		return true
	case <-limit:
	}
	select {
	case <-done:
		return true
	default:
		return false
	}
}

// published identifies a returned message. Copies for different routes can share a message id.
type published struct{ exchange, key, messageID string }

// takeReturns collects the messages that the broker has returned.
func (ch *channel) takeReturns(returned map[published]int) {
	for {
		select {
		case r, ok := <-ch.returns:
			if !ok {
				return
			}
			returned[published{r.Exchange, r.RoutingKey, r.MessageId}] = int(r.ReplyCode)
		default:
			return
		}
	}
}

// closeFailure returns the failure of the messages that were unconfirmed when the channel closed.
// The broker's reason is about one message. If there are several, it may have stored the others.
func (ch *channel) closeFailure(alone bool) error {
	var reason *client.Error
	select {
	case reason = <-ch.closes:
	default:
	}
	if reason == nil || !reason.Server {
		return unknown("disconnected")
	}
	f := brokerFailure(reason.Code)
	switch {
	case alone:
		return f
	case policy.Classify(f) == policy.Permanent:
		return unknown("channel_closed")
	default:
		f.OutcomeUnknown = true
		return f
	}
}
