package wakeup

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestABurstIsAnnouncedAtOnceAndAFloodAtItsRate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var n Notifier
		var announced atomic.Int64
		enqueue := func(messages int) {
			for range messages {
				n.Enqueued(nil, func(context.Context) { announced.Add(1) })
				<-time.After(time.Millisecond)
				synctest.Wait()
			}
		}
		enqueue(10)
		require.EqualValues(t, 10, announced.Swap(0))
		enqueue(1000)
		require.InDelta(t, 200, announced.Load(), 3)
	})
}
