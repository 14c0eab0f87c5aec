package dashboard

import (
	"slices"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/internal/health"
)

// alarms are the counts of a period that make its verdict red.
type alarms struct {
	own, earlier []outbox.TopicOutcome
}

func alarmsOf(e health.Evidence) *alarms {
	a := &alarms{}
	for _, o := range e.Alarming() {
		if slices.Contains(e.Stats.ByTopic, o) {
			a.own = append(a.own, o)
		}
		if slices.Contains(e.Stats.Earlier.ByTopic, o) {
			a.earlier = append(a.earlier, o)
		}
	}
	return a
}

// tone returns the CSS class of the count of some outcomes or categories. Without a verdict, as on
// the page of a topic, a is nil and the count has its usual tone.
func (a *alarms) tone(usual string, names ...string) string {
	switch {
	case a == nil:
		return usual
	case slices.ContainsFunc(a.own, func(o outbox.TopicOutcome) bool {
		return slices.Contains(names, o.Outcome) || slices.Contains(names, o.Category)
	}):
		return "bad"
	}
	return ""
}

// earlierTone returns the CSS class of the count of the affected messages from before the period.
func (a *alarms) earlierTone() string {
	if a == nil || a.earlier != nil {
		return "bad"
	}
	return ""
}

// Judged reports whether the period is shown with a verdict.
func (p *period) Judged() bool { return p.alarms != nil }

// Calm reports whether the period has a verdict, and none of its counts makes that red.
func (p *period) Calm() bool {
	return p.Judged() && p.alarms.own == nil && p.alarms.earlier == nil
}

// Alarming reports whether messages with a cause make the verdict red.
func (p *period) Alarming(c periodCause) bool {
	return p.Judged() && slices.ContainsFunc(
		slices.Concat(p.alarms.own, p.alarms.earlier), func(o outbox.TopicOutcome) bool {
			return o.Topic == c.Topic && o.Category == c.Category && o.Code == c.Code
		})
}

// CalmCauses returns one listed cause of each category that does not make the verdict red. The page
// explains these in its small print.
func (p *period) CalmCauses() (calm []periodCause) {
	listed := p.Causes
	if p.Earlier != nil {
		listed = slices.Concat(listed, p.Earlier.Causes)
	}
	for _, c := range listed {
		same := func(other periodCause) bool { return other.Category == c.Category }
		if !p.Alarming(c) && meaning(c.Category) != "" && !slices.ContainsFunc(calm, same) {
			calm = append(calm, c)
		}
	}
	return calm
}
