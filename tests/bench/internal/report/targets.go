package report

import "fmt"

// Target is a goal for this library. It applies to Top, to Top divided by Bottom, or to Top less
// Minus.
type Target struct {
	Name   string
	Top    Ref
	Bottom Ref     // zero: do not divide
	Minus  Ref     // zero: do not subtract
	Scale  float64 // factor for the number; zero: 1
	AtMost bool    // lower is better
	Floor  float64 // the required value
	Aim    float64 // the desired value; zero: none
}

// Outcome is the result for a target.
type Outcome struct {
	Name    string  `json:"name"`
	Reached Spread  `json:"reached"`
	Floor   float64 `json:"floor"`
	Aim     float64 `json:"aim,omitempty"`
	AtMost  bool    `json:"at_most,omitempty"`
	Verdict string  `json:"verdict"`
}

// Judge returns the outcomes of all targets whose numbers were measured.
func (s Samples) Judge(targets []Target) []Outcome {
	var outcomes []Outcome
	for _, t := range targets {
		reached, ok := s.Spread(t.Top)
		if t.Bottom != (Ref{}) {
			reached, ok = s.Ratio(t.Top, t.Bottom)
		}
		if t.Minus != (Ref{}) {
			reached, ok = s.Difference(t.Top, t.Minus)
		}
		if !ok {
			continue
		}
		if t.Scale != 0 {
			reached.Median *= t.Scale
			reached.Least *= t.Scale
			reached.Most *= t.Scale
		}
		outcomes = append(outcomes, Outcome{
			t.Name, reached, t.Floor, t.Aim, t.AtMost, t.verdict(reached.Median),
		})
	}
	return outcomes
}

func (t Target) verdict(median float64) string {
	reaches := func(mark float64) bool { return median >= mark }
	if t.AtMost {
		reaches = func(mark float64) bool { return median <= mark }
	}
	switch {
	case t.Aim != 0 && reaches(t.Aim):
		return "aim"
	case reaches(t.Floor):
		return "floor"
	default:
		return "missed"
	}
}

// RenderOutcomes returns a Markdown table of the outcomes.
func RenderOutcomes(outcomes []Outcome) string {
	rows := [][]string{{"target", "median", "range", "floor", "aim", "reached"}}
	for _, o := range outcomes {
		sign := "≥ "
		if o.AtMost {
			sign = "≤ "
		}
		aim := "–"
		if o.Aim != 0 {
			aim = sign + mark(o.Aim)
		}
		rows = append(
			rows,
			[]string{
				o.Name, number(o.Reached.Median), rangeCell(o.Reached, true), sign + mark(o.Floor),
				aim, o.Verdict,
			},
		)
	}
	return "### Targets\n\n" + markdown(rows)
}

// mark formats the value of a target without rounding.
func mark(v float64) string { return fmt.Sprintf("%g", v) }
