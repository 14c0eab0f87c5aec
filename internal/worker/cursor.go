package worker

import (
	"sync"
	"time"
)

// fullScan is the longest time between two claims of a topic that start at its oldest record.
const fullScan = 2 * time.Second

// cursor is where the next claim of a topic starts. While an old transaction prevents the database
// from cleaning up, index entries of finished records accumulate at the start of the claim index. A
// claim that starts at the oldest record reads all of them. Therefore, after a claim that returned
// its full limit, the next one starts at the due time that the claim reached. Records that were
// released, retried or committed late can be due before that time. A claim from the oldest record
// finds them. It follows as soon as a claim returns fewer records than its limit, and at least
// every fullScan.
type cursor struct {
	due     time.Time     // zero: start at the oldest record
	scanned time.Time     // time of the last claim from the oldest record
	asked   time.Time     // time of the last query for the topic's work
	ordered bool          // the topic has had records with ordering keys
	ahead   time.Duration // the database's clock minus that of this process
	bloated bool          // claims never start at the oldest record; see lookback.go

	scanning     bool // lookBack is running
	pastFirst    bool // the tokens of the rate are for the older records that lookBack has found
	orderedFirst bool // records without ordering keys had the last tokens of the rate

	keysRested time.Time // when lookBack may give ordering keys their next turn

	skippedUnordered, skippedOrdered int // see skipped
}

// skipped points to the number of records in the last claim from a source, if none of them could be
// delivered. The two sources of a topic take turns, so they cannot share the number.
func (c *cursor) skipped(from source) *int {
	if from.ordered {
		return &c.skippedOrdered
	}
	return &c.skippedUnordered
}

// cursors contains the cursors of a pipeline's topics. All goroutines of the claimer share it.
type cursors struct {
	mu      sync.Mutex
	byTopic map[string]cursor
}

func newCursors() *cursors { return &cursors{byTopic: map[string]cursor{}} }

// get returns what is known about a topic.
func (f *cursors) get(topic string) cursor {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.byTopic[topic]
}

// update changes what is known about a topic.
func (f *cursors) update(topic string, change func(*cursor)) {
	f.mu.Lock()
	defer f.mu.Unlock()
	known := f.byTopic[topic]
	change(&known)
	f.byTopic[topic] = known
}

// of returns the due time at which a claim of the topic starts, or zero if it starts at the oldest
// record. asked is the current time.
func (f *cursors) of(topic string, asked time.Time) time.Time {
	if known := f.get(topic); known.bloated || asked.Sub(known.scanned) < fullScan {
		return known.due
	}
	return time.Time{}
}

// reached records how far a claim has come. due is the due time of its last record if it returned
// its full limit, and zero otherwise. If another claim has come further in the meantime, its due
// time remains.
func (f *cursors) reached(topic string, from, asked, due time.Time) {
	f.update(topic, func(known *cursor) {
		if from.IsZero() {
			known.scanned = asked
		}
		if known.bloated && due.IsZero() {
			known.due = known.recent(asked)
		} else if due.IsZero() || due.After(known.due) {
			known.due = due
		}
	})
}

// asked records the result of a query for the topic's work.
func (f *cursors) asked(topic string, now time.Time, ordered bool) {
	f.update(topic, func(known *cursor) {
		known.asked = now
		known.ordered = known.ordered || ordered
	})
}

// recentPast is how long before the present the claims of a bloated topic start. Messages of
// transactions that last longer wait for lookBack.
const recentPast = 10 * time.Second

// recent returns where the claims of a bloated topic start after one that has found all records
// that were due at the given time of this process.
func (f cursor) recent(asked time.Time) time.Time { return asked.Add(f.ahead - recentPast) }

func (f *cursors) bloatedTopics() (topics []string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for topic, known := range f.byTopic {
		if known.bloated {
			topics = append(topics, topic)
		}
	}
	return topics
}

// setBloated sets whether a topic is bloated. now is the database's time, and asked is the time of
// this process before it sent the query for it.
func (f *cursors) setBloated(topic string, bloated bool, now, asked time.Time) {
	f.update(topic, func(known *cursor) {
		known.ahead = now.Sub(asked)
		if !bloated {
			known.due = time.Time{}
		} else if !known.bloated || known.due.After(now) {
			known.due = known.recent(asked)
		}
		known.bloated = bloated
	})
}
