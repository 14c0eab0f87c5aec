package kafka

import (
	"sync/atomic"
	"time"
)

// Sizes in bytes.
const (
	sharedBytes = 4 << 20 // divided among the partitions that have unfinished records
	minShare    = 64 << 10
	maxFetch    = sharedBytes / fetchesPerShare
	roomBytes   = 16 << 20 // responses stay large until this much is unfinished
	// aheadBytes is the total up to which a partition may exceed its share. It is above roomBytes,
	// or the large responses would pause the partitions that they have just filled.
	aheadBytes = 2 * roomBytes
)

// fetchesPerShare keeps a response well below a share. Kafka counts compressed bytes, and small
// records take many times that much memory.
const fetchesPerShare = 16

// budget keeps a backlog on many partitions from filling the memory, and lets the partitions that
// make progress fetch far enough ahead.
type budget struct {
	busy atomic.Int32 // the number of partitions that have unfinished records
	size atomic.Int64 // of those records

	progressed atomic.Bool // a record was finished since the last call of fetch
}

// share returns the size up to which any partition fetches. Stuck partitions count as busy, or each
// that gets stuck in turn would keep all of sharedBytes.
func (b *budget) share() int32 { return max(sharedBytes/max(b.busy.Load(), 1), minShare) }

// limit returns the size at which a partition's fetches pause. A resumed partition waits for the
// fetch under way, so while there is room, it may exceed its share to hold a second of work.
func (b *budget) limit(bytesPerSecond float64) int {
	ahead := min(bytesPerSecond, float64(aheadBytes-b.size.Load()))
	return max(int(b.share()), int(ahead))
}

// fetch returns the limit for the next response. Kafka exceeds it to return one whole batch. A
// limit for each partition would not do, because a fetch session remembers the old one.
//
// Each response takes a round trip, so the limit is high while there is room. If no record was
// finished during the last one, as in an outage, a large response would only fill the memory.
func (b *budget) fetch() int32 {
	size := int64(b.share())
	if b.progressed.Swap(false) {
		size = max(size, min(roomBytes-b.size.Load(), sharedBytes))
	}
	return int32(size) / fetchesPerShare
}

// pace measures how fast a partition finishes its records. It keeps its value while the partition
// is idle, and falls while it is stuck.
type pace struct {
	perSecond float64   // in bytes
	since     time.Time // when the partition last became busy
	finished  int64     // the bytes since then
}

// restart begins a measurement. The last value stands until this one has a result.
func (p *pace) restart(now time.Time) { p.since, p.finished = now, 0 }

// update adds finished bytes. Without any, it has a result only after a second, because the first
// record may still be running.
func (p *pace) update(now time.Time, finished int) {
	p.finished += int64(finished)
	elapsed := now.Sub(p.since) // can be zero, because some clocks are coarse
	if elapsed > time.Second || finished > 0 && elapsed > 0 {
		p.perSecond = float64(p.finished) / elapsed.Seconds()
	}
}
