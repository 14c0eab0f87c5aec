package heartbeat

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestInsistAddsRequestsOnlyWhileThePoolIsBusy(t *testing.T) {
	for busy, want := range map[bool]error{true: nil, false: context.DeadlineExceeded} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			var requests atomic.Int64
			err := insist(ctx, func() bool { return busy }, func(ctx context.Context) error {
				if requests.Add(1) == 5 { // this one gets a connection
					return nil
				}
				<-ctx.Done()
				return ctx.Err()
			})
			require.Equal(t, want, err)
			require.LessOrEqual(t, requests.Load(), int64(5))
		})
	}
}
