package main

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// TestMeasure turns over a tiny table. Its numbers say nothing.
func TestMeasure(t *testing.T) {
	for _, name := range []string{"postgres", "mariadb"} {
		require.NoError(t, measure(t.Context(), name, false, time.Second, 100), name)
	}
}

func TestJudge(t *testing.T) {
	first := turnover{delivered: 100, controls: 100, p99: time.Millisecond, control: time.Millisecond, size: size{10, 10}}
	require.True(t, judge("same", first, first))
	slower := first
	slower.delivered = 94
	require.False(t, judge("slower", first, slower))
	larger := first
	larger.size.Indexes = 12
	require.False(t, judge("larger", first, larger))
}
