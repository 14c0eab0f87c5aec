package message

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/internal/handback"
	"github.com/gorm-outbox/outbox/internal/testnet"
	"github.com/stretchr/testify/require"
)

func TestAStopHandsBackThePartsThatWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		attempt, stop := testnet.Stoppable(t)
		parts := make([][]int, 3*maxRequests)
		for i := range parts {
			parts[i] = []int{i}
		}
		time.AfterFunc(3*time.Second, stop)

		results, err := Send(attempt(), parts, make([]outbox.BatchResult, len(parts)), func([]int) error {
			time.Sleep(2 * time.Second)
			return nil
		})

		require.NoError(t, err)
		for i, r := range results {
			if i < 2*maxRequests {
				require.NoError(t, r.Err, i)
			} else {
				require.Equal(t, handback.Failure(), r.Err, i)
			}
		}
	})
}

func TestAStopHandsBackTheSecondHalvesOfARefusedPart(t *testing.T) {
	attempt, stop := testnet.Stoppable(t)
	stop()
	results, err := Send(attempt(), [][]int{{0}, {1, 2, 3, 4}}, make([]outbox.BatchResult, 5), func(part []int) error {
		if len(part) > 1 {
			return Rejected("too_large")
		}
		return nil
	})
	require.NoError(t, err)
	handedBack := outbox.BatchResult{Err: handback.Failure()}
	require.Equal(t, []outbox.BatchResult{{}, {}, handedBack, handedBack, handedBack}, results)
}
