package worker

import (
	"cmp"
	"slices"
	"sync"
	"time"
)

// source is a group of records that one claim statement reads. A topic has one source for records
// without ordering keys and, if there are any, one for records with ordering keys.
type source struct {
	topic   string
	ordered bool
	since   time.Time // only for lookBack: the records due from this time
	until   time.Time // to that one

	// refill, if set, receives the time until the next token if the rate of the topic has none.
	refill *time.Duration
}

func (s source) compare(other source) int {
	if s.topic == other.topic && s.ordered != other.ordered {
		if other.ordered {
			return -1
		}
		return 1
	}
	return cmp.Compare(s.topic, other.topic)
}

// rotation remembers which source the next round begins with, so that every source gets its turn
// even if rounds are small.
type rotation struct {
	mu   sync.Mutex
	next source
}

// begin returns the sources of a round in the order of their turns. They must be sorted. Unless
// the round ends early, the next one begins with the second topic, not with the second source: if
// the messages in order came first, their claim would get only half of the round.
func (r *rotation) begin(sources []source) []source {
	r.mu.Lock()
	defer r.mu.Unlock()
	first := slices.IndexFunc(sources, func(s source) bool { return s.compare(r.next) >= 0 })
	if first > 0 {
		sources = append(slices.Clone(sources[first:]), sources[:first]...)
	}
	r.next = source{}
	for _, s := range sources {
		if s.topic != sources[0].topic {
			r.next = s
			break
		}
	}
	return sources
}

// continueWith sets the source with which the next round begins.
func (r *rotation) continueWith(next source) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.next = next
}
