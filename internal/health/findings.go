package health

import (
	"slices"
	"time"

	"github.com/gorm-outbox/outbox"
)

// SlowAfter is how long a topic's oldest message must have waited to be worth mentioning.
const SlowAfter = time.Minute

// Finding is a reason why a topic needs attention.
type Finding string

// The findings.
const (
	FoundUnserved       Finding = "unserved"        // no processor serves the topic
	FoundOutage         Finding = "outage"          // its provider seems to be down
	FoundDying          Finding = "dying"           // many messages have failed for good
	FoundRejecting      Finding = "rejecting"       // many were rejected or have expired
	FoundUndelivered    Finding = "undelivered"     // most of the latest did not arrive
	FoundReportedFailed Finding = "reported_failed" // most of the last hour's did not
	FoundLate           Finding = "late"            // a message has been due for too long
	FoundLimited        Finding = "limited"         // one has waited long for a provider's limit
	FoundBlocked        Finding = "blocked"         // a dead message blocks its ordering key
	FoundFailing        Finding = "failing"         // a message has waited a while for a retry
	FoundSlow           Finding = "slow"            // one has been due for a while
	FoundBouncing       Finding = "bouncing"        // many have bounced
)

// gravity lists the findings, the gravest first.
var gravity = []Finding{
	FoundUnserved, FoundOutage, FoundDying, FoundRejecting, FoundReportedFailed, FoundUndelivered,
	FoundLate, FoundLimited, FoundBlocked, FoundFailing, FoundSlow, FoundBouncing,
}

// Compare is negative if f is graver than other.
func (f Finding) Compare(other Finding) int {
	return slices.Index(gravity, f) - slices.Index(gravity, other)
}

// Grave reports whether the topic as a whole is not delivering its messages.
func (f Finding) Grave() bool { return f.Compare(FoundLate) <= 0 }

// NeedsAction reports whether somebody has to act. The other findings may pass by themselves.
func (f Finding) NeedsAction() bool { return f.Compare(FoundBlocked) <= 0 }

// Signs are what is known about a topic.
type Signs struct {
	outbox.TopicStats

	Outage      bool   // see [Outages]
	Undelivered bool   // see [Undelivered]
	Deaths      Deaths // see [Dead.Many]
}

// Findings returns everything that is wrong with a topic, the gravest first. A finding is left out
// only if a graver one is about the same messages, or if they are [Excused] for waiting.
func (s Signs) Findings() []Finding {
	waits := !Excused(s.TopicStats)
	behind := waits && !s.Unserved && !s.Outage
	limited := s.Limited > 0 && !s.Held
	reported := LostMost(s.RecentReportedFailed, s.RecentSent)
	found := map[Finding]bool{
		FoundUnserved:       s.Unserved,
		FoundOutage:         waits && s.Outage,
		FoundDying:          s.Deaths.Count > 0,
		FoundRejecting:      s.Rejecting,
		FoundUndelivered:    s.Undelivered && !reported,
		FoundReportedFailed: reported,
		FoundLate:           behind && Late(s.TopicStats),
		FoundLimited:        !s.Outage && limited,
		FoundBlocked:        s.BlockedKeys > 0,
		FoundFailing:        waits && !s.Outage && !limited && s.OldestFailing >= SlowAfter,
		FoundSlow:           behind && !Late(s.TopicStats) && s.OldestDue >= SlowAfter,
		FoundBouncing:       Bouncing(s.TopicStats),
	}
	return slices.DeleteFunc(slices.Clone(gravity), func(f Finding) bool { return !found[f] })
}

// Alarms returns the findings for which a monitor should call somebody: those that need action,
// unless the topic is [Excused].
func (s Signs) Alarms() []Finding {
	return slices.DeleteFunc(s.Findings(), func(f Finding) bool {
		return !f.NeedsAction() || Excused(s.TopicStats)
	})
}
