package kafka

import (
	"context"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
)

func TestOnlyAWorkingPartitionExceedsItsShareAndOnlyWhileThereIsRoom(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client, err := kgo.NewClient(kgo.Dialer(func(context.Context, string, string) (net.Conn, error) {
			return nil, net.ErrClosed
		}))
		require.NoError(t, err)
		defer client.Close()
		var shared budget
		shared.busy.Store(100)
		// quick returns a partition that has finished 1 MB per second, and then got half as much.
		quick := func() *partition {
			p := &partition{client: client, name: map[string][]int32{"orders": {0}}, budget: &shared}
			p.resize(1000)
			time.Sleep(time.Millisecond)
			p.resize(-1000)
			p.resize(500_000)
			return p
		}
		all := []*partition{quick(), quick()}
		require.False(t, all[0].paused)
		all[0].resize(600_000)
		require.True(t, all[0].paused, "it has more than a second of work")
		time.Sleep(2 * time.Second)
		all[1].resize(1)
		require.True(t, all[1].paused, "it is stuck")

		for shared.size.Load() < aheadBytes {
			all = append(all, quick())
		}
		require.True(t, all[len(all)-1].paused, "there is no room")
		shared.progressed.Store(true)
		require.EqualValues(t, minShare/fetchesPerShare, shared.fetch())
		for _, p := range all {
			p.resize(-p.size)
		}
		shared.progressed.Store(true)
		require.EqualValues(t, maxFetch, shared.fetch())
		require.EqualValues(t, minShare/fetchesPerShare, shared.fetch(), "no record was finished since")
		require.Zero(t, shared.size.Load())
	})
}

func TestAPaceNeedsElapsedTime(t *testing.T) {
	began := time.Now()
	var p pace
	p.restart(began)
	p.update(began, 1000)
	require.Zero(t, p.perSecond)
	p.update(began.Add(time.Second/2), 1000)
	require.EqualValues(t, 4000, p.perSecond)

	resumed := began.Add(time.Hour)
	p.restart(resumed)
	p.update(resumed.Add(time.Second/2), 0)
	require.EqualValues(t, 4000, p.perSecond, "idle time does not count")
	p.update(resumed.Add(2*time.Second), 0)
	require.Zero(t, p.perSecond, "it is stuck")
}
