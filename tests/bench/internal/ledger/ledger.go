// Package ledger counts handled messages in a file that all processes of a measurement map into
// memory. A handler needs only one or two atomic additions, so the cost is negligible for every
// contender.
package ledger

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync/atomic"
	"syscall"
	"time"
	"unsafe"
)

// Tenths is the number of progress marks in a ledger.
const Tenths = 10

// Positions of the words in the file header. Three words for each message follow the header.
const (
	handled  = iota // messages handled for the first time
	repeated        // repeated deliveries
	strange         // deliveries with an unknown number
	marks           // first of the times at which each tenth was handled
	header   = marks + Tenths
)

const wordSize = 8

// Ledger is a mapped file. Messages are numbered from 0.
type Ledger struct {
	memory []byte
	words  []atomic.Int64
	size   int
}

// Create creates and maps a file for size messages.
func Create(path string, size int) (*Ledger, error) {
	f, err := os.OpenFile(path, os.O_CREATE|os.O_EXCL|os.O_RDWR, 0o600)
	if err != nil {
		return nil, fmt.Errorf("ledger: %w", err)
	}
	defer f.Close()
	if err := f.Truncate(wordSize * int64(header+3*size)); err != nil {
		return nil, fmt.Errorf("ledger: %w", err)
	}
	return mapped(f)
}

// Open maps a file that another process has created.
func Open(path string) (*Ledger, error) {
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return nil, fmt.Errorf("ledger: %w", err)
	}
	defer f.Close()
	return mapped(f)
}

func mapped(f *os.File) (*Ledger, error) {
	info, err := f.Stat()
	if err != nil {
		return nil, fmt.Errorf("ledger: %w", err)
	}
	memory, err := syscall.Mmap(
		int(f.Fd()), 0, int(info.Size()), syscall.PROT_READ|syscall.PROT_WRITE, syscall.MAP_SHARED,
	)
	if err != nil {
		return nil, fmt.Errorf("ledger: map %s: %w", f.Name(), err)
	}
	// Atomic operations on shared memory also work between processes.
	words := unsafe.Slice(
		(*atomic.Int64)(unsafe.Pointer(unsafe.SliceData(memory))), len(memory)/wordSize,
	)
	return &Ledger{memory: memory, words: words, size: (len(words) - header) / 3}, nil
}

// Close unmaps the file. All handlers must have returned.
func (l *Ledger) Close() error { return syscall.Munmap(l.memory) }

func (l *Ledger) seen(n int) *atomic.Int64      { return &l.words[header+n] }
func (l *Ledger) committed(n int) *atomic.Int64 { return &l.words[header+l.size+n] }
func (l *Ledger) started(n int) *atomic.Int64   { return &l.words[header+2*l.size+n] }

// Handle records that message n was handled.
func (l *Ledger) Handle(n int) {
	if n < 0 || n >= l.size {
		l.words[strange].Add(1)
		return
	}
	if l.seen(n).Add(1) > 1 {
		l.words[repeated].Add(1)
		return
	}
	count, tenth := l.words[handled].Add(1), int64(max(l.size/Tenths, 1))
	if mark := count/tenth - 1; count%tenth == 0 && mark < Tenths {
		l.words[marks+mark].Store(time.Now().UnixNano())
	}
}

// Start records the time at which message n first reached its handler.
func (l *Ledger) Start(n int) {
	if n >= 0 && n < l.size {
		l.started(n).CompareAndSwap(0, time.Now().UnixNano())
	}
}

// Commit records the time at which the commit of message n returned.
func (l *Ledger) Commit(n int) { l.committed(n).Store(time.Now().UnixNano()) }

// Wait waits until count messages have been handled. It returns false if ctx ends first.
func (l *Ledger) Wait(ctx context.Context, count int) bool {
	const look = 2 * time.Millisecond // uses 0.05 % of a core
	tick := time.NewTicker(look)
	defer tick.Stop()
	for l.Handled() < count {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return false
		}
	}
	return true
}

// Handled returns the number of messages that were handled at least once.
func (l *Ledger) Handled() int { return int(l.words[handled].Load()) }

// Mark returns the time at which the given tenth of all messages had been handled. The first tenth
// is 1.
func (l *Ledger) Mark(tenth int) time.Time { return time.Unix(0, l.words[marks+tenth-1].Load()) }

// Check returns an error if messages were repeated or unknown. If complete is true, it also returns
// an error if messages are missing.
func (l *Ledger) Check(complete bool) error {
	var problems []error
	if n := l.words[repeated].Load(); n > 0 {
		problems = append(problems, fmt.Errorf(
			"%d deliveries repeated a message, such as number %d", n, l.find(2),
		))
	}
	if n := l.words[strange].Load(); n > 0 {
		problems = append(
			problems, fmt.Errorf("%d deliveries were for messages that were never enqueued", n),
		)
	}
	if missing := l.size - l.Handled(); complete && missing > 0 {
		problems = append(
			problems, fmt.Errorf(
				"%d of %d messages were not delivered, such as number %d", missing, l.size,
				l.find(0),
			),
		)
	}
	return errors.Join(problems...)
}

// find returns the first message that was handled the given number of times. From 2 on, more often
// counts as well.
func (l *Ledger) find(times int64) int {
	for n := range l.size {
		if seen := l.seen(n).Load(); seen == times || times > 1 && seen > times {
			return n
		}
	}
	return -1
}

// Latencies returns the sorted times from commit to handler of the messages from ≤ n < to that have
// both. A time is zero if the handler started before the commit returned to the enqueuing process.
func (l *Ledger) Latencies(from, to int) []time.Duration {
	var latencies []time.Duration
	for n := from; n < to; n++ {
		committed, started := l.committed(n).Load(), l.started(n).Load()
		if committed != 0 && started != 0 {
			latencies = append(latencies, time.Duration(max(started-committed, 0)))
		}
	}
	slices.Sort(latencies)
	return latencies
}
