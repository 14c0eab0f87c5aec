package dashboard

import (
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/policy"
)

// Times that the oldest message of a topic has waited from which the topic is shown as slow or
// late. The alerts OutboxLate and OutboxFailing of oteloutbox have the same limits.
const (
	slowAfter    = time.Minute
	lateAfter    = 5 * time.Minute
	failingAfter = 15 * time.Minute // if the provider accepts most of the messages
)

// topic is a topic on a page. Its JSON is that of the statistics.
type topic struct {
	outbox.TopicStats

	works    bool // its provider has lately accepted most messages
	Age      ageChart
	Attempts attemptChart
}

// recently is the time for which the results of a provider tell whether it works.
const recently = 5 * time.Minute

// newTopic returns a topic with its charts.
func newTopic(t outbox.TopicStats, now snapshot, samples []sample) topic {
	var sent, failed int64
	for _, m := range now.minutes {
		if m.Topic == t.Topic && now.at.Sub(m.Minute) < recently {
			sent += m.Sent
			failed += m.Failed
		}
	}
	return topic{
		TopicStats: t, works: sent > failed, Age: newAgeChart(samples, t.Topic, now.at),
		Attempts: newAttemptChart(now.minutes, t.Topic, now.at),
	}
}

// waited returns how long the oldest message of a topic has waited since it was first due.
func waited(t outbox.TopicStats) time.Duration { return max(t.OldestDue, t.OldestFailing) }

// paused reports whether a person has paused the topic, so that its messages are expected to wait.
func paused(t outbox.TopicStats) bool { return t.Held && t.HeldReason == policy.HoldPaused }

// Waiting reports whether a message waits that could have been sent.
func (t topic) Waiting() bool { return t.Due > 0 || t.Failing > 0 }

// Waited returns how long the oldest message has waited since it was first due.
func (t topic) Waited() time.Duration { return waited(t.TopicStats) }

// Fails reports whether messages have waited for a retry for a while.
func (t topic) Fails() bool { return t.OldestFailing >= slowAfter }

// Cause returns the most frequent cause of the failing messages.
func (t topic) Cause() string { return errorName(t.FailingCategory, t.FailingCode) }

// FailingSince returns when the first of the failing messages was first due.
func (t topic) FailingSince() time.Time { return time.Now().Add(-t.OldestFailing) }

// Dead counts the dead messages of the topic.
func (t topic) Dead() int64 { return t.Rejected + t.Failed }

// Tone returns the CSS class of the topic.
func (t topic) Tone() string {
	late := t.OldestDue >= lateAfter || t.OldestFailing >= failingAfter ||
		t.OldestFailing >= lateAfter && !t.works
	switch {
	case t.Unserved, late && !paused(t.TopicStats):
		return "bad"
	case t.Held, t.Waited() >= slowAfter:
		return "warn"
	}
	return "good"
}

// State describes in a word or two how the topic is doing.
func (t topic) State() string {
	switch {
	case t.Held:
		return reasonText(t.HeldReason)
	case t.Unserved:
		return "No processor"
	case t.Fails():
		return "Failing"
	case t.OldestDue >= lateAfter:
		return "Late"
	case t.OldestDue >= slowAfter:
		return "Slow"
	}
	return "On time"
}
