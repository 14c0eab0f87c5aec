package heartbeat

import (
	"context"
	"sync"
	"time"

	"github.com/gorm-outbox/outbox/internal/dbconn"
	"github.com/gorm-outbox/outbox/internal/store"
	"gorm.io/gorm"
)

const (
	// pollsOwner is the name that all callers of outbox.Claim share. It holds no leases. Under its
	// own name, a caller would be listed as dead while it delivers, and an operator might release
	// its leases.
	pollsOwner = "(Claim)"
	// pollsEvery is the shortest time between two heartbeats of a topic.
	pollsEvery = time.Minute
)

// Polls writes a heartbeat for each topic that outbox.Claim serves, so that the topic counts as
// unserved once its callers stop. The zero value is ready to use.
type Polls struct {
	mu   sync.Mutex
	next map[string]time.Time // by topic: the earliest time of the next heartbeat
}

// Beat writes the heartbeat of a topic, if one is due. Deliveries do not depend on it, so errors
// are ignored.
func (p *Polls) Beat(
	ctx context.Context, s *store.Store, db *gorm.DB, topic string, lease time.Duration,
) {
	if !p.reserve(topic) {
		return
	}
	writing, cancel := context.WithTimeout(ctx, beatTimeout)
	defer cancel()
	err := s.Beat(dbconn.Session(writing, db), store.Heartbeat{
		Owner: pollsOwner, Topics: []string{topic}, Version: libraryVersion(),
		Mode: store.ModeScheduled, Valid: lease + store.ScheduledFor,
	})
	switch {
	case ctx.Err() != nil: // the next caller writes it
		p.wait(topic, 0)
	case refusesHeartbeats(err):
		p.wait(topic, beatRest)
	}
}

// reserve reports whether the topic's heartbeat is due, and then keeps other callers from writing
// it too.
func (p *Polls) reserve(topic string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := time.Now()
	if now.Before(p.next[topic]) {
		return false
	}
	if p.next == nil {
		p.next = map[string]time.Time{}
	}
	p.next[topic] = now.Add(pollsEvery)
	return true
}

// wait changes the time until the next heartbeat of a topic that has been reserved.
func (p *Polls) wait(topic string, d time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.next[topic] = time.Now().Add(d)
}
