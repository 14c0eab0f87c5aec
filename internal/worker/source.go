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
	since   time.Time // if until is set, only records due from this time are claimed
	until   time.Time // if set, only records due before this time are claimed

	// If refill is not nil and the topic's rate has no tokens left, the claim stores the time until
	// the next token in it.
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

// rotation remembers which source the next round of claims begins with, so that every topic is
// served even if a round has capacity for only a few records.
type rotation struct {
	mu   sync.Mutex
	next source
}

// begin rotates the sorted sources so that a different topic comes first in each round of claims.
// Unless the round ends early, the next one begins with the second topic rather than the second
// source. Otherwise a topic's ordered source would come first, and its claim would get only half of
// the round's capacity.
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
