package worker

import (
	"bytes"
	"runtime"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// The only sender is first busy, and then free with too many unwritten outcomes. Neither state
// allows a claim. The lock of the progress holds capacity up while the state changes.
func TestASenderThatFinishesDuringTheCountAddsNoCapacity(t *testing.T) {
	cfg := testConfig()
	l := &pipeline{size: 1, pool: newPool(1, true), session: &session{progress: &progress{}}}
	require.Positive(t, l.capacity(&cfg.Settings))
	l.claims.Add(1)

	l.session.progress.mu.Lock()
	capacity := make(chan int, 1)
	go func() { capacity <- l.capacity(&cfg.Settings) }()
	stacks := make([]byte, 1<<20)
	require.Eventually(t, func() bool {
		return bytes.Contains(stacks[:runtime.Stack(stacks, true)], []byte("(*progress).stalled"))
	}, time.Minute, time.Millisecond)
	l.pool.memory.unwritten.Add(maxUnwritten + 1)
	l.claims.Add(-1)
	l.session.progress.mu.Unlock()

	require.Zero(t, <-capacity)
}
