package dashboard

import (
	"cmp"
	"slices"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/internal/health"
)

// finding is a reason why a topic needs attention.
type finding struct {
	Topic string         `json:"topic"`
	Kind  health.Finding `json:"kind"`

	Of   topic  `json:"-"`
	Page layout `json:"-"` // builds the links to its database; set by layout.Findings
}

// findingsOf returns the findings of some topics, the gravest first.
func findingsOf(topics []topic) (all []finding) {
	for _, t := range topics {
		for _, kind := range t.findings() {
			all = append(all, finding{Topic: t.Topic, Kind: kind, Of: t})
		}
	}
	slices.SortStableFunc(all, gravestFirst)
	return all
}

func gravestFirst(a, b finding) int {
	return cmp.Or(a.Kind.Compare(b.Kind), cmp.Compare(b.Of.Waited(), a.Of.Waited()))
}

// Findings returns the overview's findings in all databases, the gravest first.
func (l layout) Findings() (all []finding) {
	for _, page := range l.Sources() {
		for _, f := range page.Data.(overview).Findings {
			f.Page = page
			all = append(all, f)
		}
	}
	slices.SortStableFunc(all, gravestFirst)
	return all
}

// Tone returns the CSS class of the finding.
func (f finding) Tone() string {
	if f.Kind.NeedsAction() {
		return "bad"
	}
	return "warn"
}

// Is reports whether the finding is of one of the kinds.
func (f finding) Is(kinds ...health.Finding) bool { return slices.Contains(kinds, f.Kind) }

// Messages returns the relative URL of the messages that a filter selects.
func (f finding) Messages(selected outbox.Filter) string {
	return f.Page.With("messages", queryOf(selected))
}
