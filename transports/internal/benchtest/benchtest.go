// Package benchtest compares a transport with a program that uses only the client of its broker.
package benchtest

import (
	"slices"
	"testing"
	"time"
)

// Compare reports the rate of transport divided by that of client, as the median of all rounds.
// They take turns, because a broker slows down as it fills, and a machine as other work comes.
func Compare(b *testing.B, transport, client func()) {
	b.Helper()
	var ratios []float64
	for b.Loop() {
		ours := timeOf(transport)
		ratios = append(ratios, timeOf(client)/ours)
	}
	slices.Sort(ratios)
	b.ReportMetric(ratios[len(ratios)/2], "rate/client's")
}

func timeOf(f func()) (seconds float64) {
	began := time.Now()
	f()
	return time.Since(began).Seconds()
}
