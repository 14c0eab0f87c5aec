package health

import (
	"cmp"
	"time"

	"github.com/gorm-outbox/outbox"
	"gorm.io/gorm"
)

// Evidence is what one database knows about the failures that a filter asks for.
type Evidence struct {
	Filter  outbox.Filter // its EndedFrom and EndedTo are the period
	Missing bool          // the database did not answer, so no other field but Filter is set
	// Database is the name of the database, if there are several.
	Database string

	Dead, Failing int64 // the selected messages that are dead, and that wait for a retry
	UnknownTopic  bool  // the filter's topic is not among those that are known to have messages

	// DeadCauses and FailingCauses group the messages that Dead and Failing count.
	DeadCauses, FailingCauses []outbox.FailureGroup

	// Summed is what Stats covers, in whole minutes. Its To is zero if nothing was summed up.
	Summed outbox.PeriodOptions
	Stats  outbox.PeriodStats // the summary
	Now    time.Time          // the database's time
}

// HasPeriod reports whether the filter has a time of the failure.
func (e Evidence) HasPeriod() bool {
	return !e.Filter.EndedFrom.IsZero() || !e.Filter.EndedTo.IsZero()
}

// Complete reports whether the summary has read all the messages that a verdict needs.
func (e Evidence) Complete() bool {
	return !e.Stats.Since.After(e.Summed.From) && (e.Stats.Earlier.Complete || !e.HasPeriod())
}

// SumUp reads the summary of the filter's topic and tenant in its period, or of all their messages
// if it has none. A period without a start is the week before its end. scanFor and earlier are as
// in [outbox.PeriodOptions]. The summary has one bucket, unless the caller has set e.Summed.Step.
func (e *Evidence) SumUp(
	db *gorm.DB, p outbox.Plugin, scanFor time.Duration, earlier bool,
) (err error) {
	if e.Now, err = p.Now(db); err != nil {
		return err
	}
	from, to := e.Filter.EndedFrom, e.Filter.EndedTo
	if to.IsZero() || to.Year() >= 9999 { // scripts use such a time for "no end"
		to = e.Now
	}
	if !e.HasPeriod() {
		from, to = time.Unix(0, 0), to.Add(time.Minute)
	}
	from = cmp.Or(from, to.Add(-7*24*time.Hour))
	if !from.Before(to) || from.Unix() < 0 {
		return nil
	}
	e.Summed = outbox.PeriodOptions{
		Topic: e.Filter.Topic, TenantID: e.Filter.TenantID,
		From: from.UTC().Truncate(time.Minute),
		To:   to.UTC().Add(time.Minute - 1).Truncate(time.Minute),
		Step: e.Summed.Step, ScanFor: scanFor, Earlier: earlier && e.HasPeriod(),
	}
	e.Stats, err = p.StatsByPeriod(db, e.Summed)
	return err
}
