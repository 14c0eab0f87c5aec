package report

import (
	"fmt"
	"math"
	"slices"
)

// Before returns the name of a contender's samples that an earlier build has made.
func Before(contender string) string { return contender + ", before" }

// RenderChanges returns a Markdown table of how the values with these keys differ from those of the
// earlier build.
func (s Samples) RenderChanges(keys []string) string {
	rows := [][]string{{"case", "contender", "value", "change", "±"}}
	var seen []Ref
	for _, sample := range s {
		for _, key := range keys {
			r := Ref{sample.Case, sample.Contender, key}
			if slices.Contains(seen, r) {
				continue
			}
			seen = append(seen, r)
			if ratios := s.ratios(r, Ref{r.Case, Before(r.Contender), key}); len(ratios) > 1 {
				mean, margin := change(ratios)
				rows = append(rows, []string{
					r.Case, r.Contender, key,
					fmt.Sprintf("%+.1f %%", 100*mean), fmt.Sprintf("%.1f", 100*margin),
				})
			}
		}
	}
	return "### Changes: geometric mean of the pairs, ± two standard errors\n\n" + markdown(rows)
}

// change returns the geometric mean of two or more ratios minus 1, and twice its standard error.
func change(ratios []float64) (mean, margin float64) {
	n := float64(len(ratios))
	var sum, squares float64
	for _, r := range ratios {
		sum += math.Log(r)
	}
	for _, r := range ratios {
		squares += math.Pow(math.Log(r)-sum/n, 2)
	}
	ratio := math.Exp(sum / n)
	return ratio - 1, 2 * ratio * math.Sqrt(squares/(n-1)/n)
}
