package report

import (
	"testing"

	"github.com/stretchr/testify/require"
)

var (
	fast, slow = Ref{"L", "fast", "rate"}, Ref{"L", "slow", "rate"}
	rates      = Overview{{Title: "Rates", Head: []string{"", "Slow", "Slow ÷ fast"}, Rows: []Row{
		{"Messages/s", []Cell{{Value: slow}, {Value: slow, Over: fast}}},
	}}}
	measured = Samples{
		{Case: "L", Contender: "fast", Values: map[string]float64{"rate": 4000}},
		{Case: "L", Contender: "slow", Values: map[string]float64{"rate": 1000}},
	}
)

func TestUpdateReplacesOnlyTheTables(t *testing.T) {
	const want = `Before.
<!-- bench: Rates -->

| | Slow | Slow ÷ fast |
|---|---|---|
| Messages/s | 1,000 | 0.25 |

<!-- /bench -->
| Another table |
`
	for _, page := range []string{
		"Before.\n<!-- bench: Rates -->\n| old |\n<!-- /bench -->\n| Another table |\n", want,
	} {
		got, err := rates.Update(page, measured)
		require.NoError(t, err)
		require.Equal(t, want, got)
	}
}

func TestUpdateNeedsOnePairOfMarkers(t *testing.T) {
	const begins, ends = "<!-- bench: Rates -->\n", "<!-- /bench -->\n"
	for _, page := range []string{
		"", begins, ends + begins, begins + ends + begins + ends,
		begins + "Prose.\n<!-- bench: Other -->\n" + ends,
	} {
		_, err := rates.Update(page, measured)
		require.ErrorContains(t, err, "bench: Rates", page)
	}
}

func TestComplete(t *testing.T) {
	require.NoError(t, rates.Complete(measured))
	require.EqualError(t, rates.Complete(measured[:1]), "not measured: L slow")
	lost := Sample{Case: "L", Contender: "slow", Run: 1, Problem: "a message was lost"}
	require.ErrorContains(t, rates.Complete(append(Samples{lost}, measured...)), lost.Problem)
}
