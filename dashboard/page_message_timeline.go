package dashboard

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/gorm-outbox/outbox"
)

// event is an entry of the timeline.
type event struct {
	At     time.Time // zero if it is unknown
	Title  string
	Detail string
	Tone   string // CSS class
	Future bool
}

// Timeline returns what happened to the message and what comes next.
func (m message) Timeline() []event {
	events := []event{{At: m.CreatedAt, Title: "Enqueued", Tone: "calm"}}
	if len(m.History) > 0 && m.History[0].Attempt > 1 {
		events = append(events, event{Title: forgotten(m.History[0].Attempt - 1), Tone: "calm"})
	}
	for _, a := range m.History {
		events = append(events, m.attempt(a))
	}
	if !m.stateIsTold() {
		events = append(events, m.state())
	}
	if m.ReportStatus != nil && m.ReportAt != nil {
		e := event{
			At: *m.ReportAt, Title: "The provider reported: " + string(*m.ReportStatus),
			Detail: text(m.ReportCode), Tone: "bad",
		}
		if *m.ReportStatus == outbox.ReportDelivered {
			e.Tone = "good"
		}
		events = append(events, e)
	}
	if replaced(m.Record) {
		events = withEvent(events, cmp.Or(m.ReplacedAt, m.DeadAt), "Replaced by a newer message")
	}
	return withEvent(withEvent(events, m.CancelledAt, "Cancelled"), m.RedactedAt, "Content deleted")
}

// withEvent inserts an event at its time, unless that is nil.
func withEvent(events []event, at *time.Time, title string) []event {
	if at == nil {
		return events
	}
	i := slices.IndexFunc(events, func(e event) bool { return e.Future || e.At.After(*at) })
	if i < 0 {
		i = len(events)
	}
	return slices.Insert(events, max(i, 1), event{At: *at, Title: title, Tone: "calm"})
}

// attempt returns the entry of the timeline for an attempt.
func (m message) attempt(a outbox.PastAttempt) event {
	e := event{At: a.At, Title: "Attempt " + strconv.Itoa(a.Attempt) + " ", Tone: "warn"}
	switch {
	case a.Status == outbox.StatusSent:
		e.Title, e.Tone = e.Title+"was accepted by the provider", "good"
	case a.Status == outbox.StatusProcessing:
		e.Title += "never reported an outcome"
	case a.Status == outbox.StatusRejected:
		e.Title, e.Tone = e.Title+"failed permanently", "bad"
	case a.Status == outbox.StatusFailed:
		e.Title, e.Tone = e.Title+"failed, and the outbox gave up", "bad"
	case a.Status == outbox.StatusPending && (m.CancelledAt == nil || a.At.Before(*m.CancelledAt)):
		e.Title += "failed, to be retried"
	default:
		e.Title += "failed"
	}
	e.Detail = errorName(string(a.Category), a.Code)
	if a.Owner != "" {
		e.Detail = strings.TrimPrefix(e.Detail+" · by "+a.Owner, " · ")
	}
	return e
}

// stateIsTold reports whether another entry of the timeline explains the current status: the
// cancellation, the replacement, the erasure or the last attempt.
func (m message) stateIsTold() bool {
	switch m.Status {
	case outbox.StatusCancelled:
		return m.CancelledAt != nil || m.ReplacedAt != nil || erased(m.Record)
	case outbox.StatusPending:
		return m.CancelledAt != nil
	case outbox.StatusProcessing:
		return false
	}
	return erased(m.Record) || endedAsReplaced(m.Record) ||
		len(m.History) > 0 && m.History[len(m.History)-1].Status == m.Status
}

// forgotten returns the timeline's note that the first n attempts are no longer in the history.
func forgotten(n int) string {
	if n == 1 {
		return "Attempt 1 is no longer kept"
	}
	return fmt.Sprintf("Attempts 1 to %d are no longer kept", n)
}

// state returns the entry of the timeline for the current status.
func (m message) state() event {
	switch {
	case m.SentAt != nil:
		return event{At: *m.SentAt, Title: "Accepted by the provider", Tone: "good"}
	case m.DeadAt != nil:
		return event{At: *m.DeadAt, Title: statusText(m.Status), Tone: statusTone(m.Status)}
	case m.Status == outbox.StatusProcessing && m.LeasedUntil != nil:
		return event{
			At: *m.LeasedUntil, Title: "In flight. The lease expires",
			Detail: "by " + text(m.LeaseOwner), Tone: "busy", Future: true,
		}
	}
	return event{
		At: m.DueAt, Tone: "calm", Future: true,
		Title: fmt.Sprintf("Attempt %d of %d is due", m.Attempts+1, m.MaxAttempts),
	}
}
