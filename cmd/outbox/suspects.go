package main

import (
	"strings"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/internal/health"
	"gorm.io/gorm"
)

// The notes in this file are hints for a person. They change neither the output nor the exit code,
// so their errors are ignored.

// noteSuspects names the tenants that have most of a cause in the lists of "outbox failures".
func (c *call) noteSuspects(db *gorm.DB, f outbox.Filter, lists []failuresList) {
	if c.json || f.TenantID != "" {
		return
	}
	for _, list := range lists {
		if len(list.groups) == 0 {
			continue
		}
		f, state := f, "dead"
		if list.waiting {
			f.All, state = false, "waiting"
			f.Statuses = []outbox.Status{outbox.StatusPending, outbox.StatusProcessing}
		}
		causes, _ := c.plugin.FailuresByCause(db, f)
		for _, cause := range causes {
			c.noteSuspect(db, health.CauseOf(cause), state)
		}
	}
}

// noteMainSuspects names the tenants that have most of the messages for which a topic needs
// attention.
func (c *call) noteMainSuspects(db *gorm.DB, t checked) {
	if c.json {
		return
	}
	if t.Failing > 0 {
		lanes, _ := c.plugin.Lanes(db)
		cause, _ := health.WhyFailing(db, c.plugin, t.Topic, lanes)
		c.noteSuspect(db, cause, "waiting")
	}
	c.noteSuspect(db, t.rejections, "rejected or expired")
}

// noteSuspect names the tenant that has most of a cause. It advises a pause only if the other
// tenants are doing better.
func (c *call) noteSuspect(db *gorm.DB, cause health.Cause, state string) {
	suspect := cause.Tenants.Suspect()
	if suspect.Count == 0 {
		return
	}
	advice := ""
	sample, err := health.ReadSample(db, c.plugin, cause.Topic)
	if err == nil && sample.Blames(suspect.Name, false) {
		advice = `; see "outbox pause --help"`
	}
	name := "(" + cause.Name() + ")"
	if cause.Category != "" {
		name = strings.TrimSpace("with " + cause.Category + " " + cause.Code)
	}
	c.note("%s: %s messages %s %s, %d of them for %s%s",
		clean(strings.TrimSpace(cause.Topic+" "+cause.Type)), count(cause.Count, cause.Capped),
		state, clean(name), suspect.Count, clean(suspect.Name), advice)
}
