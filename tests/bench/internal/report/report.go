// Package report turns measurements into tables, ratios and JSON.
package report

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
)

// Sample is one measurement of one contender in one case.
type Sample struct {
	Case      string `json:"case"`
	Contender string `json:"contender"`
	// Run is the number of the repetition.
	Run    int                `json:"run"`
	Values map[string]float64 `json:"values,omitempty"`
	// Problem is the reason why the sample does not count, such as a message that was delivered
	// twice.
	Problem string `json:"problem,omitempty"`
}

// Column is a column of a table.
type Column struct {
	Title string
	Key   string // the key in Sample.Values
	Range bool   // show the minimum and maximum as well
}

// Table defines the table of a case.
type Table struct {
	Case    string
	About   string
	Columns []Column
	Against []string // contenders for the ratios of the first column
}

// Spread summarizes a number over several repetitions.
type Spread struct {
	Median float64 `json:"median"`
	Least  float64 `json:"least"`
	Most   float64 `json:"most"`
	Count  int     `json:"count"`
}

func spread(values []float64) (Spread, bool) {
	if len(values) == 0 {
		return Spread{}, false
	}
	slices.Sort(values)
	middle := len(values) / 2
	median := values[middle]
	if len(values)%2 == 0 {
		median = (values[middle-1] + values[middle]) / 2
	}
	return Spread{median, values[0], values[len(values)-1], len(values)}, true
}

// Ref identifies a number by case, contender and key.
type Ref struct{ Case, Contender, Key string }

// Samples holds all measurements.
type Samples []Sample

// values returns the numbers of r by repetition. It omits samples with a problem.
func (s Samples) values(r Ref) map[int]float64 {
	found := map[int]float64{}
	for _, sample := range s {
		if v, ok := sample.Values[r.Key]; ok && sample.Case == r.Case &&
			sample.Contender == r.Contender && sample.Problem == "" {
			found[sample.Run] = v
		}
	}
	return found
}

// Spread summarizes a number over its repetitions.
func (s Samples) Spread(r Ref) (Spread, bool) {
	var values []float64
	for _, v := range s.values(r) {
		values = append(values, v)
	}
	return spread(values)
}

// Ratio divides two numbers for each repetition and summarizes the ratios. A disturbance during a
// repetition usually affects both numbers, so the ratio varies less.
func (s Samples) Ratio(top, bottom Ref) (Spread, bool) { return spread(s.ratios(top, bottom)) }

// Difference subtracts two numbers for each repetition and summarizes the differences.
func (s Samples) Difference(from, minus Ref) (Spread, bool) {
	var differences []float64
	others := s.values(minus)
	for run, v := range s.values(from) {
		if other, ok := others[run]; ok {
			differences = append(differences, v-other)
		}
	}
	return spread(differences)
}

func (s Samples) ratios(top, bottom Ref) (ratios []float64) {
	divisors := s.values(bottom)
	for run, v := range s.values(top) {
		if divisor, ok := divisors[run]; ok && divisor != 0 {
			ratios = append(ratios, v/divisor)
		}
	}
	return ratios
}

// contenders returns the contenders of a case in the order of their first sample.
func (s Samples) contenders(name string) []string {
	var names []string
	for _, sample := range s {
		if sample.Case == name && !slices.Contains(names, sample.Contender) {
			names = append(names, sample.Contender)
		}
	}
	return names
}

// Render returns a Markdown table of the case, with one row for each contender in the given order.
func (t Table) Render(s Samples, order func(a, b string) int) string {
	head := []string{t.Case}
	for i, c := range t.Columns {
		head = append(head, c.Title)
		if c.Range {
			head = append(head, "range")
		}
		if i == 0 {
			for _, name := range t.Against {
				head = append(head, "× "+name)
			}
		}
	}
	rows := [][]string{head}
	names := s.contenders(t.Case)
	slices.SortStableFunc(names, order)
	for _, name := range names {
		rows = append(rows, t.row(s, name))
	}
	return fmt.Sprintf("### %s: %s\n\n%s", t.Case, t.About, markdown(rows))
}

func (t Table) row(s Samples, name string) []string {
	row := []string{name}
	for i, c := range t.Columns {
		found, ok := s.Spread(Ref{t.Case, name, c.Key})
		row = append(row, cell(found.Median, ok))
		if c.Range {
			row = append(row, rangeCell(found, ok))
		}
		if i == 0 {
			for _, other := range t.Against {
				ratio, ok := s.Ratio(Ref{t.Case, name, c.Key}, Ref{t.Case, other, c.Key})
				row = append(row, cell(ratio.Median, ok))
			}
		}
	}
	return row
}

// markdown returns an aligned Markdown table. The first row is the header.
func markdown(rows [][]string) string {
	widths := make([]int, len(rows[0]))
	for _, row := range rows {
		for i, text := range row {
			widths[i] = max(widths[i], len([]rune(text)))
		}
	}
	var b strings.Builder
	for n, row := range rows {
		for i, text := range row {
			fmt.Fprintf(&b, "| %s%s ", text, strings.Repeat(" ", widths[i]-len([]rune(text))))
		}
		b.WriteString("|\n")
		if n == 0 {
			for _, width := range widths {
				b.WriteString("|" + strings.Repeat("-", width+2))
			}
			b.WriteString("|\n")
		}
	}
	return b.String()
}

func cell(v float64, ok bool) string {
	if !ok {
		return "–"
	}
	return number(v)
}

func rangeCell(s Spread, ok bool) string {
	if !ok || s.Count < 2 {
		return "–"
	}
	return number(s.Least) + "–" + number(s.Most)
}

// number formats v with three significant digits. From 100 on it shows an integer, and from 0.1 to
// 1 two decimals.
func number(v float64) string {
	if v == 0 {
		return "0"
	}
	// Use the exponent after rounding.
	_, exponent, _ := strings.Cut(strconv.FormatFloat(v, 'e', 2, 64), "e")
	size, _ := strconv.Atoi(exponent)
	switch {
	case size >= 2:
		return thousands(int64(math.Round(v)))
	case size == -1:
		return strconv.FormatFloat(v, 'f', 2, 64)
	default:
		return strconv.FormatFloat(v, 'f', 2-size, 64)
	}
}

func thousands(n int64) string {
	text := fmt.Sprint(n)
	for i := len(text) - 3; i > 0; i -= 3 {
		text = text[:i] + "," + text[i:]
	}
	return text
}

// ByPosition returns a comparison that orders names by their position in list.
func ByPosition(list []string) func(a, b string) int {
	return func(a, b string) int {
		return cmp.Compare(slices.Index(list, a), slices.Index(list, b))
	}
}

// Problems returns an error with all problems.
func (s Samples) Problems() error {
	var problems []error
	for _, sample := range s {
		if sample.Problem != "" {
			problems = append(
				problems, fmt.Errorf(
					"%s %s, run %d: %s", sample.Case, sample.Contender, sample.Run, sample.Problem,
				),
			)
		}
	}
	return errors.Join(problems...)
}
