package report

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestChangesCompareTheSamplesOfOneRepetition(t *testing.T) {
	rate := func(contender string, run int, v float64) Sample {
		return Sample{Case: "C1", Contender: contender, Run: run, Values: map[string]float64{"rate": v}}
	}
	text := Samples{
		rate("outbox", 1, 100), rate(Before("outbox"), 1, 100), rate("peer", 1, 7),
		rate(Before("outbox"), 2, 1000), rate("outbox", 2, 1210), rate("peer", 2, 7),
		rate("outbox", 3, 5),
	}.RenderChanges([]string{"rate", "other"})
	require.Contains(t, text, "| C1   | outbox    | rate  | +10.0 % | 21.0 |\n")
	require.NotContains(t, text, "peer")
	require.NotContains(t, text, "before")
}
