package outbox

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/gorm-outbox/outbox/internal/store"
	"github.com/gorm-outbox/outbox/policy"
	"gorm.io/gorm"
)

// Explain describes in one sentence why a record has not been sent, and when that will change. One
// more sentence follows for each failed attempt in its History. The text contains neither the
// payload nor the recipient. The error wraps gorm.ErrRecordNotFound if there is no such record.
func Explain(db *gorm.DB, id int64) (string, error) {
	return Plugin{}.Explain(db, id)
}

// Explain is like the function [Explain], for the plugin's table.
func (p Plugin) Explain(db *gorm.DB, id int64) (string, error) {
	in, err := p.find(db)
	if err != nil {
		return "", err
	}
	return in.explain(db, id)
}

// Now returns the time of the database clock. The times of records, filters and pauses refer to
// this clock.
func Now(db *gorm.DB) (time.Time, error) { return Plugin{}.Now(db) }

// Now is like the function [Now], for the plugin's table.
func (p Plugin) Now(db *gorm.DB) (time.Time, error) {
	in, err := p.find(db)
	if err != nil {
		return time.Time{}, err
	}
	now, err := in.store.Clock(db, 0)
	return now, wrap("read the clock", err)
}

// behindAfter is how long a record must be due before Explain suggests that processors are behind.
const behindAfter = 5 * time.Minute

func (in *installation) explain(db *gorm.DB, id int64) (string, error) {
	r, err := in.get(db, id, false)
	if err != nil {
		return "", err
	}
	now, err := in.store.Clock(db, 0)
	if err != nil {
		return "", wrap("read the clock", err)
	}
	if r.DueBeforeHold != nil && r.DueAt.After(now) {
		r.DueAt = *r.DueBeforeHold
	}
	why := r.reason(now)
	if r.Status.Dead() && r.RedactedAt == nil {
		why += in.remedy(id)
	}
	if r.RedactedAt != nil {
		why += "; its content was deleted at " + at(r.RedactedAt)
	}
	if r.BlocksKey != nil && *r.BlocksKey {
		why += "; it blocks its ordering key until it is redriven or cancelled"
	}
	if r.Status == StatusPending && r.OrderingKey != nil && !r.expired(now) {
		first, blocks, err := in.store.InFront(db, r.Topic, *r.OrderingKey, id)
		if err != nil {
			return "", wrap("explain", err)
		}
		if first != 0 {
			return fmt.Sprintf("Record %d of topic %s %s.", id, r.Topic, behind(first, blocks)), nil
		}
	}
	held, err := in.explainHold(db, r)
	if err != nil {
		return "", wrap("explain", err)
	}
	why += held
	if r.claimable(now) && held == "" {
		services, err := in.store.Services(db, []string{r.Topic})
		if err != nil {
			return "", wrap("explain", err)
		}
		why += whyUnclaimed(services[r.Topic], now.Sub(r.DueAt), now)
	}
	return fmt.Sprintf("Record %d of topic %s %s.%s", r.ID, r.Topic, why, r.explainHistory()), nil
}

// behind explains that a record waits for the first record of its ordering key.
func behind(first int64, blocks bool) string {
	if blocks {
		return fmt.Sprintf(
			"waits for record %d of its ordering key, which is dead; redrive or cancel it",
			first,
		)
	}
	return fmt.Sprintf("waits for record %d of its ordering key, which has not ended", first)
}

// remedy names the commands that help with a dead record. The functions have the same names.
func (in *installation) remedy(id int64) string {
	record := strconv.FormatInt(id, 10)
	if in.plugin.Table != DefaultTable {
		record += " --table " + in.plugin.Table
	}
	return fmt.Sprintf(
		`; once the cause is fixed, "outbox redrive --id %s" sends it again; `+
			`"outbox revise --id %s" corrects a wrong recipient or payload first`, record, record,
	)
}

// reason explains the status of a record. now is the time of the database clock.
func (r Record) reason(now time.Time) string {
	switch r.Status {
	case StatusSent:
		return fmt.Sprintf(
			"was sent at %s, on attempt %d%s%s", at(r.SentAt), r.Attempts, r.report(), r.copied(),
		)
	case StatusCancelled:
		return "was cancelled at " + at(r.DeadAt) + ", before it was sent"
	case StatusExpired:
		return fmt.Sprintf(
			"expired at %s because it was not sent by %s", at(r.DeadAt), at(r.ExpiresAt),
		)
	case StatusRejected, StatusFailed:
		return r.reasonDead()
	case StatusProcessing:
		return r.reasonProcessing(now)
	default:
		return r.reasonPending(now)
	}
}

func (r Record) reasonDead() string {
	switch {
	case r.Status == StatusFailed:
		return fmt.Sprintf("failed at %s, after %d of %d attempts%s",
			at(r.DeadAt), r.Attempts, r.MaxAttempts, r.lastError())
	case r.category() == policy.CategorySuppressed:
		return "was suppressed by the application at " + at(r.DeadAt) + r.code()
	default:
		return fmt.Sprintf("was rejected at %s, on attempt %d%s",
			at(r.DeadAt), r.Attempts, r.lastError())
	}
}

func (r Record) reasonProcessing(now time.Time) string {
	if r.LeasedUntil != nil && r.LeasedUntil.After(now) {
		return fmt.Sprintf("is being delivered, attempt %d of %d: leased by %s until %s",
			r.Attempts, r.MaxAttempts, text(r.LeaseOwner), at(r.LeasedUntil))
	}
	return fmt.Sprintf(
		"was claimed by %s, whose lease expired at %s; the next claim of its topic includes it",
		text(r.LeaseOwner), at(r.LeasedUntil),
	)
}

func (r Record) reasonPending(now time.Time) string {
	due := at(&r.DueAt)
	switch {
	case r.expired(now):
		return "expired at " + at(r.ExpiresAt) +
			" and will not be sent; a processor has yet to mark it as expired"
	case r.ExpiresAt != nil && r.DueAt.After(*r.ExpiresAt):
		return "will not be sent, because it expires at " + at(r.ExpiresAt) + r.lastError()
	case r.DueAt.After(now) && r.Attempts > 0:
		return fmt.Sprintf("waits for attempt %d of %d at %s%s%s",
			r.Attempts+1, r.MaxAttempts, due, r.failing(), r.lastError())
	case r.DueAt.After(now):
		return "is not due until " + due + r.lastError()
	default:
		return fmt.Sprintf("has been due since %s and waits for a processor to claim it%s",
			due, r.lastError())
	}
}

// failing says since when a message could have been sent that an attempt has failed to send.
func (r Record) failing() string {
	if r.FailingSince == nil {
		return ""
	}
	return "; it was first due at " + at(r.FailingSince)
}

// expired reports whether the message has expired, even if no processor has ended it yet.
func (r Record) expired(now time.Time) bool {
	return r.ExpiresAt != nil && !r.ExpiresAt.After(now)
}

// report describes what the provider reported after the message was sent.
func (r Record) report() string {
	if r.ReportStatus == nil {
		return ""
	}
	report := fmt.Sprintf("; the provider reported it %s at %s", *r.ReportStatus, at(r.ReportAt))
	if r.ReportCode != nil {
		report += ", code " + *r.ReportCode
	}
	return report
}

// copied names the record with which the message was sent again.
func (r Record) copied() string {
	if r.CopyID == nil {
		return ""
	}
	return fmt.Sprintf("; it was sent again as record %d", *r.CopyID)
}

// category returns the category of the last error, or an empty one.
func (r Record) category() policy.Category {
	return policy.Category(valueOf(r.LastErrorCategory))
}

// valueOf returns the text that s points to, or an empty one if s is nil.
func valueOf(s *string) string {
	if s == nil {
		return ""
	}
	return *s
}

// code returns the reason for which the application deferred or suppressed the message.
func (r Record) code() string {
	if code := valueOf(r.LastErrorCode); code != "" {
		return ", code " + code
	}
	return ""
}

func (r Record) lastError() string {
	if r.category() == policy.CategoryDeferred {
		return "; the application has deferred it" + r.code()
	}
	// after a redrive, the last error belongs to the attempts before it
	if r.LastErrorCategory == nil || r.Attempts == 0 {
		return ""
	}
	code := valueOf(r.LastErrorCode)
	last := "; last error: " + errorName(*r.LastErrorCategory, code)
	switch {
	case r.LastErrorText != nil:
		last += fmt.Sprintf(" (%q)", *r.LastErrorText)
	case code == "" && *r.LastErrorCategory == string(policy.CategoryUnknown):
		last += " (an error without a code; set ProcessorConfig.ErrorText to store error texts)"
	}
	return last
}

func at(t *time.Time) string {
	if t == nil {
		return "an unknown time"
	}
	return t.UTC().Format(time.RFC3339)
}

func text(s *string) string {
	if s == nil {
		return "an unknown owner"
	}
	return *s
}

// claimable reports whether the record waits for nothing but a claim.
func (r Record) claimable(now time.Time) bool {
	if r.Status == StatusProcessing {
		return r.LeasedUntil != nil && !r.LeasedUntil.After(now)
	}
	return r.Status == StatusPending && !r.DueAt.After(now)
}

// whyUnclaimed says what is known about the processors of a record that has been due for so long.
func whyUnclaimed(s store.Service, due time.Duration, now time.Time) string {
	switch {
	case s.Unserved && due < store.UnservedAfter:
		return "; if this persists, no running processor has a transport for its topic"
	case s.Unserved && s.LastServed.IsZero():
		return "; no processor has served this topic; start one that has a transport for it"
	case s.Unserved:
		return "; no processor has served this topic since " + at(&s.LastServed)
	case due < behindAfter:
		return ""
	case s.Alive || now.Sub(s.LastServed) < behindAfter:
		return "; processors serve its topic, so they may be behind"
	case s.LastServed.IsZero():
		return "; no recent attempt on its topic is recorded"
	default:
		return "; the last recorded attempt on its topic was at " + at(&s.LastServed)
	}
}

// explainHistory returns one sentence for each attempt that did not succeed.
func (r Record) explainHistory() string {
	var text strings.Builder
	for i, a := range r.History {
		ignored := ""
		if r.repeats(i) {
			ignored = " and does not count"
		}
		switch a.Status {
		case StatusSent:
		case StatusProcessing:
			fmt.Fprintf(
				&text, " Attempt %d by %s never reported an outcome; its lease had run out at %s.",
				a.Attempt, a.Owner, at(&a.At),
			)
		default:
			fmt.Fprintf(&text, " Attempt %d by %s failed at %s with %s%s.",
				a.Attempt, a.Owner, at(&a.At), errorName(string(a.Category), a.Code), ignored)
		}
	}
	return text.String()
}

// repeats reports whether the attempt i of the history was not counted, so that its number came
// again. After a redrive the numbers restart, but then the attempt had ended the message.
func (r Record) repeats(i int) bool {
	a := r.History[i]
	next := r.Attempts + 1
	if i+1 < len(r.History) {
		next = r.History[i+1].Attempt
	}
	return a.Status == StatusPending && next <= a.Attempt
}

// errorName joins a category and a code, if there is one.
func errorName(category, code string) string {
	if code == "" {
		return category
	}
	return category + "/" + code
}

// explainHold explains why a pending record is held, or returns "" if neither its topic nor its
// tenant is.
func (in *installation) explainHold(db *gorm.DB, r Record) (string, error) {
	if r.Status != StatusPending {
		return "", nil
	}
	lanes, err := in.store.Lanes(db.Statement.Context, db)
	for _, l := range lanes {
		reason, until := l.Hold()
		if !l.Held() || l.Topic != r.Topic || l.Tenant != "" && l.Tenant != r.TenantID ||
			l.Type != "" && l.Type != r.Type {
			continue
		}
		lane := "its topic"
		switch {
		case l.Tenant != "":
			lane = "its tenant"
		case l.Type != "":
			lane = "its type"
		}
		return "; " + lane + " is " + holds[reason] + note(l.Note) + end(until), nil
	}
	return "", err
}

// holds describes each reason for a hold.
var holds = map[policy.HoldReason]string{
	policy.HoldPaused:      "paused",
	policy.HoldRateLimited: "held because the provider asked for a wait",
	policy.HoldBreakerOpen: "held because the provider fails",
	"refused":              "held by a worker of an earlier version after a streak of refusals",
}

func note(text string) string {
	if text == "" {
		return ""
	}
	return " (" + text + ")"
}

func end(until *time.Time) string {
	if until == nil {
		return " until it is resumed"
	}
	return " until " + at(until)
}
