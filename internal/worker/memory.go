package worker

import (
	"cmp"
	"math"
	"sync/atomic"

	"github.com/gorm-outbox/outbox/internal/store"
)

// memory counts the bytes of the messages that a worker has claimed and not recorded yet, so that
// it never holds more than its limit, however large the payloads of a backlog are.
type memory struct {
	most int64
	used atomic.Int64 // also by the claims that are being read
}

func newMemory(most int64) *memory { return &memory{most: cmp.Or(most, math.MaxInt64)} }

// left returns how many bytes the next claim may read.
func (m *memory) left() int64 { return max(m.most-m.used.Load(), 1) }

// allotment is the part of the memory that a pool uses.
type allotment struct {
	memory   *memory
	used     atomic.Int64
	expected atomic.Int64 // of the claims that are being read
	average  atomic.Int64 // size of a message; zero: not known yet

	unwritten atomic.Int64 // messages whose outcomes wait for their first write
}

// most returns how many messages the pool may have. It can fill four fifths of what the other pools
// do not use, so that each pool always finds some memory free.
func (a *allotment) most() int {
	average := a.average.Load()
	if average == 0 {
		return math.MaxInt32
	}
	others := a.memory.used.Load() - a.used.Load() - a.expected.Load()
	free := a.memory.most - others
	return int(min(max(free/5*4/average, 1), math.MaxInt32))
}

// count returns about how many messages the pool has.
func (a *allotment) count() int { return int(a.used.Load() / max(a.average.Load(), 1)) }

// besides is the memory of a message besides its payload, about.
const besides = 1 << 10

// expect reserves memory for a claim of up to limit messages until read is called.
func (a *allotment) expect(limit int) (read func()) {
	size := int64(limit) * a.average.Load()
	a.expected.Add(size)
	a.memory.used.Add(size)
	return func() {
		a.expected.Add(-size)
		a.memory.used.Add(-size)
	}
}

// add adds new claims, except those of closed records.
func (a *allotment) add(claims []*store.Claim) {
	var all, held int64
	for _, c := range claims {
		all += int64(c.Size) + besides
		if c.Closed == "" {
			held += sizeOf(c)
		}
	}
	a.used.Add(held)
	a.memory.used.Add(held)
	a.observe(all, len(claims))
}

// remove removes a claim whose outcome is written or given up.
func (a *allotment) remove(c *store.Claim) {
	a.used.Add(-sizeOf(c))
	a.memory.used.Add(-sizeOf(c))
}

func sizeOf(c *store.Claim) int64 {
	if c.Unread {
		return besides
	}
	return int64(c.Size) + besides
}

// enough is the number of messages from which their average size is known.
const enough = 100

// observe updates the average with the size of n messages. Parallel updates can overwrite each
// other, because the average is only an estimate.
func (a *allotment) observe(size int64, n int) {
	if n == 0 {
		return
	}
	old := a.average.Load()
	average := size / int64(n)
	if old != 0 {
		average = old + (average-old)*int64(min(n, enough))/enough
	}
	a.average.Store(average)
}
