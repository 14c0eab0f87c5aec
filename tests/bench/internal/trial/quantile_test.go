package trial

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestQuantile(t *testing.T) {
	var times []time.Duration
	for n := range 100 {
		times = append(times, time.Duration(n))
	}
	require.Equal(t, time.Duration(50), Quantile(times, 0.5))
	require.Equal(t, time.Duration(99), Quantile(times, 0.99))
	require.Equal(t, time.Duration(99), Quantile(times, 1))
	require.Zero(t, Quantile(nil, 0.5))
}

func TestSendTimes(t *testing.T) {
	times := make([]time.Duration, 10_000)
	for n := range times {
		times[n] = SendTime(n)
	}
	slices.Sort(times)
	require.InEpsilon(t, 100*time.Millisecond, Quantile(times, 0.5), 0.02)
	require.InEpsilon(t, 2*time.Second, Quantile(times, 0.99), 0.02)
}
