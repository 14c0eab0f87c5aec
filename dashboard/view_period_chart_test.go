package dashboard

import (
	"testing"

	"github.com/gorm-outbox/outbox"
	"github.com/stretchr/testify/require"
)

func TestOnlyAnOutageIsDrawnLargerThanItIs(t *testing.T) {
	for bucket, want := range map[outbox.PeriodBucket]float64{
		{Sent: 9000}: 0, {Sent: 9000, Failed: 10}: 0.1, {Sent: 9000, Failed: 150}: 1.5,
		{Failed: 3}: 2, {Sent: 10, Failed: 5000}: 50,
	} {
		require.InDelta(t, want, failedHeight(bucket, 10_000), 0.001, bucket)
	}
}
