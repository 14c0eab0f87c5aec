package dashboard

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"time"

	"github.com/gorm-outbox/outbox"
	"gorm.io/gorm"
)

// Actions that need the right to do another one.
const (
	sendAgain Verb = "send-again" // send messages once more that were sent; needs Redrive
	redact    Verb = "redact"     // delete the content of messages; needs Purge
)

// right returns the verb that Options.Authorize decides about.
func (v Verb) right() Verb {
	switch v {
	case sendAgain:
		return Redrive
	case redact:
		return Purge
	}
	return v
}

// bulk is an action on many messages.
type bulk struct {
	verb   Verb
	filter outbox.Filter
	until  time.Time // later messages are not affected
	rate   float64   // messages that are sent per second; zero: all at once
}

// run performs the action, or only counts its records.
func (b bulk) run(
	db *gorm.DB, p outbox.Plugin, dryRun bool, progress func(done int64),
) (int64, error) {
	f := b.filter
	if f.All && (b.verb == sendAgain || b.verb == redact) {
		return 0, refusal{http.StatusBadRequest, "No filter is set. Select the messages."}
	}
	f.All = false // until selects them
	switch b.verb {
	case Redrive, sendAgain:
		if retries(f.Statuses) {
			f.EnqueuedTo = b.earlier(f.EnqueuedTo)
		} else {
			f.EndedTo = b.earlier(f.EndedTo)
		}
		o := outbox.RedriveOptions{Filter: f, Rate: b.rate, DryRun: dryRun, Progress: progress}
		if b.verb == sendAgain {
			return p.SendAgain(db, o)
		}
		return p.Redrive(db, o)
	case Cancel, redact:
		f.EnqueuedTo = b.earlier(f.EnqueuedTo)
		if b.verb == redact {
			return p.Redact(
				db, outbox.CancelOptions{Filter: f, DryRun: dryRun, Progress: progress},
			)
		}
		if f.IDs != nil && f.Statuses == nil { // also a dead message that blocks its ordering key
			f.Statuses = []outbox.Status{
				outbox.StatusPending, outbox.StatusRejected, outbox.StatusFailed,
			}
		}
		return p.CancelAll(
			db, outbox.CancelOptions{Filter: f, DryRun: dryRun, Progress: progress},
		)
	}
	return b.purge(db, p, dryRun, progress)
}

// check returns an error for invalid options. Its context has ended, so nothing else happens.
func (b bulk) check(db *gorm.DB, p outbox.Plugin) error {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	_, err := b.run(db.WithContext(ctx), p, true, nil)
	if errors.Is(err, outbox.ErrInvalid) || errors.As(err, new(refusal)) {
		return err
	}
	return nil
}

func (b bulk) purge(
	db *gorm.DB, p outbox.Plugin, dryRun bool, progress func(done int64),
) (int64, error) {
	o := outbox.PurgeOptions{
		Before: b.earlier(b.filter.EndedTo), Filter: b.filter, DryRun: dryRun, Progress: progress,
	}
	o.Filter.EndedTo = time.Time{} // Before lets the purge end at the first younger records
	if dryRun {
		o.ChunkSize = countLimit // a count blocks nobody
	}
	return p.Purge(db, o)
}

// recorded returns the filter for the log of operations. That of a purge has the cutoff, so that
// the rest of an interrupted purge is the same selection.
func (b bulk) recorded() outbox.Filter {
	f := b.filter
	if b.verb == Purge && f.IDs == nil {
		f.All = false
		f.EndedTo = b.earlier(f.EndedTo)
	}
	return f
}

// earlier returns the time until which the action selects messages.
func (b bulk) earlier(t time.Time) time.Time {
	if t.IsZero() || b.until.Before(t) {
		return b.until
	}
	return t
}

// retries reports whether statuses select messages that wait for a retry, which have not ended.
func retries[S ~string](statuses []S) bool {
	return slices.Contains(statuses, S(outbox.StatusPending))
}
