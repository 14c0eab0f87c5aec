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
	limit int64
	used  atomic.Int64 // also by the claims that are being read
}

func newMemory(limit int64) *memory { return &memory{limit: cmp.Or(limit, math.MaxInt64)} }

// left returns how many bytes the next claim may read.
func (m *memory) left() int64 { return max(m.limit-m.used.Load(), 1) }

// memoryShare is the part of the memory that a pool uses.
type memoryShare struct {
	memory   *memory
	used     atomic.Int64
	expected atomic.Int64 // of the claims that are being read
	average  atomic.Int64 // size of a message; zero: not known yet

	unwritten atomic.Int64 // messages whose outcomes wait for their first write
}

// capacity returns how many messages the pool may hold. It can fill four fifths of what the other
// pools do not use, so that each pool always finds some memory free.
func (a *memoryShare) capacity() int {
	average := a.average.Load()
	if average == 0 {
		return math.MaxInt32
	}
	others := a.memory.used.Load() - a.used.Load() - a.expected.Load()
	free := a.memory.limit - others
	return int(min(max(free/5*4/average, 1), math.MaxInt32))
}

// count estimates how many messages the pool holds.
func (a *memoryShare) count() int { return int(a.used.Load() / max(a.average.Load(), 1)) }

// overhead is the approximate size of a claim in memory, without its payload.
const overhead = 1 << 10

// expect reserves memory for a claim of up to limit messages until read is called.
func (a *memoryShare) expect(limit int) (read func()) {
	size := int64(limit) * a.average.Load()
	a.expected.Add(size)
	a.memory.used.Add(size)
	return func() {
		a.expected.Add(-size)
		a.memory.used.Add(-size)
	}
}

// add adds new claims, except those of closed records.
func (a *memoryShare) add(claims []*store.Claim) {
	var all, held int64
	for _, c := range claims {
		all += int64(c.Size) + overhead
		if c.Closed == "" {
			held += sizeOf(c)
		}
	}
	a.used.Add(held)
	a.memory.used.Add(held)
	a.observe(all, len(claims))
}

// remove removes a claim whose outcome is written or given up.
func (a *memoryShare) remove(c *store.Claim) {
	a.used.Add(-sizeOf(c))
	a.memory.used.Add(-sizeOf(c))
}

func sizeOf(c *store.Claim) int64 {
	if c.Unread {
		return overhead
	}
	return int64(c.Size) + overhead
}

// sampleSize is the number of messages that gives a reliable average size.
const sampleSize = 100

// observe updates the average with the size of n messages. Parallel updates can overwrite each
// other, because the average is only an estimate.
func (a *memoryShare) observe(size int64, n int) {
	if n == 0 {
		return
	}
	old := a.average.Load()
	average := size / int64(n)
	if old != 0 {
		average = old + (average-old)*int64(min(n, sampleSize))/sampleSize
	}
	a.average.Store(average)
}
