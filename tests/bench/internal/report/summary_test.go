package report

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestOverview(t *testing.T) {
	var samples Samples
	for run, rates := range [][2]float64{{100, 200}, {300, 400}, {150, 600}} {
		samples = append(samples,
			Sample{Case: "L", Contender: "a", Run: run, Values: map[string]float64{"rate": rates[0], "p99": 7}},
			Sample{Case: "L", Contender: "b", Run: run, Values: map[string]float64{"rate": rates[1]}},
		)
	}
	a, b := Ref{"L", "a", "rate"}, Ref{"L", "b", "rate"}
	o := Overview{{Title: "heading", Head: []string{"what", "one", "two"}, Rows: []Row{
		{"ratio", []Cell{{Value: a, Plain: b}}},
		{"others", []Cell{{Value: b, Minus: a}, {Value: a, Second: Ref{"L", "a", "p99"}}}},
		{"divided", []Cell{{Value: b, Over: a}, {Value: a, Over: Ref{"L", "b", "missing"}}}},
	}}}
	require.Contains(t, o.Render(samples), "### heading")
	require.Contains(t, strings.Join(strings.Fields(o.Render(samples)), " "),
		"| ratio | 150 (0.50) | – | | others | 100 | 150 / 7.00 | | divided | 2.67 | – |")
	require.True(t, o.Needs("L", "b"))
	require.False(t, o.Needs("C", "b"))
}
