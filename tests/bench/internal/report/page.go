package report

import (
	"errors"
	"fmt"
	"slices"
	"strings"
)

// In a page, the table of a section stands between these two lines. The first has its title.
const (
	tableBegins = "<!-- bench: %s -->\n"
	tableEnds   = "<!-- /bench -->\n"
)

// Update returns a Markdown page in which the table of each section is replaced with the results
// in s. It returns an error if the page lacks the markers of a section, or has them twice.
func (o Overview) Update(page string, s Samples) (string, error) {
	for _, section := range o {
		begins := fmt.Sprintf(tableBegins, section.Title)
		before, rest, _ := strings.Cut(page, begins)
		old, after, closed := strings.Cut(rest, tableEnds)
		if !closed || strings.Contains(old, "<!--") || strings.Contains(after, begins) {
			return "", fmt.Errorf("the page must have one table between %q and %q", begins, tableEnds)
		}
		page = before + begins + "\n" + compact(section.texts(s)) + "\n" + tableEnds + after
	}
	return page, nil
}

// Complete returns an error if any measurement has a problem, or if one that the overview needs is
// missing.
func (o Overview) Complete(s Samples) error {
	var missing []string
	for _, r := range o.Refs() {
		name := r.Case + " " + r.Contender
		if !slices.Contains(s.contenders(r.Case), r.Contender) && !slices.Contains(missing, name) {
			missing = append(missing, name)
		}
	}
	if len(missing) > 0 {
		return errors.New("not measured: " + strings.Join(missing, ", "))
	}
	return s.Problems()
}

// compact returns a Markdown table without alignment, so that a new figure changes only its own
// line. The first row is the header.
func compact(rows [][]string) string {
	var b strings.Builder
	for n, row := range rows {
		b.WriteString(strings.Replace("| "+strings.Join(row, " | ")+" |\n", "|  |", "| |", 1))
		if n == 0 {
			b.WriteString(strings.Repeat("|---", len(row)) + "|\n")
		}
	}
	return b.String()
}
