package smtp

import (
	"context"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

// A connection is not used beyond the time for which its login counts, nor after it was idle for
// too long, even if the timer has not come round.
func TestPoolByTheClock(t *testing.T) {
	now := time.Now()
	newLink := func(opened time.Time) *link {
		here, there := net.Pipe()
		t.Cleanup(func() { _, _ = here.Close(), there.Close() })
		return &link{conn: &bounded{Conn: here}, opened: opened}
	}
	p := newPool(2, time.Hour)
	require.False(t, p.put(newLink(now.Add(-maxAge)), now), "too old")
	first, second := newLink(now), newLink(now)
	require.True(t, p.put(first, now))
	require.True(t, p.put(second, now.Add(time.Minute)))
	require.Same(t, second, p.take(now.Add(time.Hour)), "the one that was used last")
	require.Same(t, first, p.take(now.Add(time.Hour-1)))
	require.Nil(t, p.take(now))
	require.Empty(t, p.drain(true))
	require.False(t, p.put(first, now), "closed")
}

func TestWithheldSlotsReturn(t *testing.T) {
	now := time.Now()
	p := newPool(3, time.Hour)
	for range 5 { // one slot always remains
		require.True(t, p.enter(t.Context()))
		p.leave(true, now)
	}
	require.Len(t, p.slots, 2)
	require.True(t, p.enter(t.Context()))
	p.leave(false, now.Add(maxAge-1))
	require.Len(t, p.slots, 2)
	require.True(t, p.enter(t.Context()))
	p.leave(false, now.Add(maxAge))
	require.Empty(t, p.slots)
}

func TestAnEmailDoesNotStartLateInItsTimeout(t *testing.T) {
	for wait, starts := range map[time.Duration]bool{25 * time.Second: true, 35 * time.Second: false} {
		synctest.Test(t, func(t *testing.T) {
			p := newPool(1, time.Minute)
			require.True(t, p.enter(t.Context()))
			time.AfterFunc(wait, func() { p.leave(false, time.Now()) })
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			require.Equal(t, starts, p.enter(ctx), wait)
		})
	}
}
