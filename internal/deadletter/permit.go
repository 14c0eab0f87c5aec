package deadletter

import (
	"context"
	"time"
)

// permit lets one topic at a time call its handler, because handlers may share state without a
// lock. Topics get the permit in the order in which they ask. Each keeps it for as long as the
// slowest call of another topic has taken since it last had the permit, so that a handler that
// hangs does not limit the others to one call for each timeout.
type permit struct {
	taken chan struct{} // full while a topic has the permit, which also guards owed
	owed  map[string]time.Duration
}

// firstShare is how long a topic may keep the permit the first time. A job may end during the first
// call that hangs, and its next run may have a new processor that owes the other topics no time.
const firstShare = time.Second

func newPermit(handlers map[string]Handler) *permit {
	t := &permit{taken: make(chan struct{}, 1), owed: map[string]time.Duration{}}
	for topic := range handlers {
		t.owed[topic] = firstShare
	}
	return t
}

// of returns the handle through which a topic takes the permit and passes it on.
func (t *permit) of(topic string) *permitUser { return &permitUser{permit: t, topic: topic} }

// permitUser is one topic's handle on the permit. Only one goroutine may use it.
type permitUser struct {
	*permit
	topic string
	has   bool
}

// await waits until the topic has the permit, or ctx ends.
func (t *permitUser) await(ctx context.Context) error {
	if !t.has {
		select {
		case t.taken <- struct{}{}:
			t.has = true
		case <-ctx.Done():
		}
	}
	return ctx.Err()
}

// spend counts the time of a call, and passes the permit on if the topic has had its share.
func (t *permitUser) spend(took time.Duration, topics []string) {
	left := t.owed[t.topic] - took
	for _, topic := range topics {
		t.owed[topic] = max(t.owed[topic], took)
	}
	if t.owed[t.topic] = left; left <= 0 {
		t.end()
	}
}

// end passes the permit on, if the topic has it.
func (t *permitUser) end() {
	if t.has {
		t.owed[t.topic] = 0
		t.has = false
		<-t.taken
	}
}
