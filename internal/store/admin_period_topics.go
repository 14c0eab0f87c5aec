package store

import (
	"cmp"
	"slices"
	"time"
)

// TopicOutcome counts the records of a topic that had the same outcome for the same cause. The root
// package describes its fields.
type TopicOutcome struct {
	Topic              string    // the topic of the records
	Outcome            string    // sent, late, overdue, dead, expired or reported
	Category           string    // the cause, if the records had trouble
	Code               string    // the code of the cause
	FailedAttempts     int       // of each record
	Count              int64     // number of records
	LongestWaitSeconds int64     // of the late and the overdue records
	FirstSent          time.Time // zero unless the records were sent
}

// topicOutcomes sums outcome groups over their buckets, tenants and types. Its keys have only the
// fields that name an outcome.
type topicOutcomes map[TopicOutcome]TopicOutcome

// add adds a group. Records that were withdrawn or are not overdue yet count only with a report.
func (all topicOutcomes) add(g outcomeGroup) {
	key := TopicOutcome{Topic: g.Topic, Outcome: g.outcome}
	if g.outcome == "waiting" || g.outcome == "cancelled" || g.outcome == "suppressed" {
		if !g.affected {
			return
		}
		key.Outcome = "reported"
	}
	if g.affected {
		key.Category, key.Code, key.FailedAttempts = g.Category, g.Code, g.failedAttempts
	}
	sum, known := all[key]
	if !known {
		sum = key
	}
	sum.Count += g.Count
	sum.LongestWaitSeconds = max(sum.LongestWaitSeconds, g.waited)
	if !known || g.firstSent.Before(sum.FirstSent) {
		sum.FirstSent = g.firstSent
	}
	all[key] = sum
}

// sorted returns the outcomes by topic, and the most frequent of a topic first.
func (all topicOutcomes) sorted() (outcomes []TopicOutcome) {
	for _, o := range all {
		outcomes = append(outcomes, o)
	}
	slices.SortFunc(outcomes, func(a, b TopicOutcome) int {
		return cmp.Or(
			cmp.Compare(a.Topic, b.Topic), cmp.Compare(b.Count, a.Count),
			cmp.Compare(a.Outcome, b.Outcome), cmp.Compare(a.Category, b.Category),
			cmp.Compare(a.Code, b.Code), cmp.Compare(a.FailedAttempts, b.FailedAttempts),
		)
	})
	return outcomes
}
