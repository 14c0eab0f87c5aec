package main

import (
	"context"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/internal/health"
	"gorm.io/gorm"
)

// checked is a topic that "outbox stats --check" has examined.
type checked struct {
	health.Signs

	reportsSince time.Time    // the start of the period that Undelivered is about
	rejections   health.Cause // the most frequent cause, if the topic is Rejecting
}

// check prints the problems of all topics, or of one, and returns an error if there are any.
// Unless needsReports is set, delivery reports that cannot be read cause only a warning.
func (c *call) check(ctx context.Context, only string, needsReports bool) error {
	return c.database(ctx, func(db *gorm.DB) error {
		topics, err := c.examine(db)
		if err != nil {
			return err
		}
		if topics, err = c.addReports(db, topics); err != nil && needsReports {
			return err
		}
		if err != nil { // not a note, which --json would hide
			_, _ = fmt.Fprintf(c.stderr, "the delivery reports were not checked: %s\n",
				clean(lines.Replace(c.hint(err).Error())))
		}
		topics = slices.DeleteFunc(topics, func(t checked) bool {
			return only != "" && only != t.Topic || len(t.Alarms()) == 0
		})
		problems := []string{}
		for _, t := range topics {
			for _, finding := range t.Alarms() {
				problems = append(problems, t.Topic+": "+t.describe(finding))
			}
		}
		err = c.print(problems, func(w io.Writer) {
			for _, problem := range problems {
				row(w, problem)
			}
		})
		for _, t := range topics {
			c.noteMainSuspects(db, t)
		}
		if err == nil && len(problems) > 0 {
			err = remainsError("the outbox needs attention")
		}
		return err
	})
}

// examine returns the topics that have unsent messages, without their delivery reports.
func (c *call) examine(db *gorm.DB) (topics []checked, err error) {
	backlog, err := c.plugin.Backlog(db)
	if err != nil {
		return nil, err
	}
	outages, err := health.Outages(db, c.plugin, backlog)
	if err != nil {
		return nil, err
	}
	dead, err := health.ReadDead(db, c.plugin, backlog)
	if err != nil {
		return nil, err
	}
	minutes, _ := c.plugin.StatsByMinute(db, time.Hour) // the role may lack the privilege
	for _, stats := range backlog {
		t := checked{Signs: health.Signs{
			TopicStats: stats, Outage: outages[stats.Topic], Deaths: dead.Many(stats, minutes),
		}}
		if t.Rejecting {
			t.rejections, _, _ = health.WhyRejecting(db, c.plugin, t.Topic) // only a hint
		}
		topics = append(topics, t)
	}
	return topics, nil
}

// addReports marks the topics whose latest messages did not arrive, and adds those that are missing
// because they have sent all their messages.
func (c *call) addReports(db *gorm.DB, topics []checked) ([]checked, error) {
	undelivered, since, err := health.Undelivered(db, c.plugin)
	for _, name := range undelivered {
		i := slices.IndexFunc(topics, func(t checked) bool { return t.Topic == name })
		if i < 0 {
			i, topics = len(topics), append(topics, checked{})
		}
		topics[i].Topic, topics[i].Undelivered, topics[i].reportsSince = name, true, since
	}
	return topics, err
}

// describe words one of the topic's alarms.
func (t checked) describe(finding health.Finding) string {
	switch finding {
	case health.FoundUnserved:
		return unserved(t.TopicStats)
	case health.FoundOutage:
		if t.Failing > 0 {
			return "failing: " + failing(t.TopicStats)
		}
		return "failing: every attempt has failed for 15 minutes"
	case health.FoundDying:
		return fmt.Sprintf("%s messages failed for good in the last hour; most common cause: %s; "+
			`see "outbox failures"`, count(t.Deaths.Count, t.Deaths.Capped), t.Deaths.Cause)
	case health.FoundRejecting:
		problem := "many messages were rejected or expired in the last hour; "
		if t.rejections.Count > 0 {
			problem += "most common cause: " + t.rejections.Name() + "; "
		}
		return problem + `see "outbox failures" and "outbox list --status expired"`
	case health.FoundUndelivered:
		return "most messages sent in the last 15 minutes were reported as failed or bounced; " +
			`see "outbox failures --died-from ` + stamp(&t.reportsSince) + `"`
	case health.FoundLate:
		return "a message has been due for " + t.OldestDue.Round(time.Second).String()
	case health.FoundLimited:
		return fmt.Sprintf("messages that have waited over an hour for the provider's limit: %d",
			t.Limited)
	case health.FoundBlocked:
		return fmt.Sprintf("ordering keys blocked by a dead message: %d", t.BlockedKeys)
	}
	return string(finding) // the others need counts that the check does not read
}

// unserved says since when a topic has had no processor.
func unserved(t outbox.TopicStats) string {
	if t.LastServedAt == nil {
		return "no processor has served this topic"
	}
	return "no processor has served this topic since " + stamp(t.LastServedAt)
}

// uncheckedError means that a database could not be checked. The exit code is 1 even if another
// database needs attention.
type uncheckedError struct{ error }

func (e uncheckedError) Unwrap() error { return e.error }

// markUnchecked turns a database's error into an uncheckedError, and returns any other unchanged.
func markUnchecked(err error) error {
	if err != nil && exitCode(err) == exitFailed {
		return uncheckedError{err}
	}
	return err
}
