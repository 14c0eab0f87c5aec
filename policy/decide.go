package policy

import "time"

// Status is the state of a record. Its values are stored in the database.
type Status string

// The states of a record. All except pending and processing are terminal.
const (
	StatusPending    Status = "pending"    // waiting for its first attempt or a retry
	StatusProcessing Status = "processing" // claimed: a worker holds its lease
	StatusSent       Status = "sent"       // accepted by the transport
	StatusRejected   Status = "rejected"   // failed permanently
	StatusFailed     Status = "failed"     // given up, although its last error was not permanent
	StatusCancelled  Status = "cancelled"  // cancelled by the application before it was sent
	StatusExpired    Status = "expired"    // not sent before its expiry time
)

// Dead reports whether the status is rejected or failed. Dead records keep their error's category
// and code until they are redriven or purged.
func (s Status) Dead() bool { return s == StatusRejected || s == StatusFailed }

// Terminal reports whether records with this status are never claimed again, unless they are
// redriven.
func (s Status) Terminal() bool { return s != StatusPending && s != StatusProcessing }

// State is the part of a record that [Decide] uses.
type State struct {
	Status      Status    // status of the record
	Attempts    int       // number of times it has been claimed for delivery
	MaxAttempts int       // limit on Attempts
	DueAt       time.Time // when the next attempt may start; a lease does not change it
	LeasedUntil time.Time // when the current lease expires; zero if there is none
	ExpiresAt   time.Time // time from which it must not be sent; zero means never
	AtMostOnce  bool      // the topic prefers a lost message to a duplicate

	// Behind reports that the record must wait for another message with its ordering key: an
	// earlier message is unfinished or blocks the key, or any other is in flight. It is false if
	// the record has no ordering key.
	Behind bool
}

// Decision is what a worker should do with a record.
type Decision string

// The results of [Decide].
const (
	// Send means claim the record and deliver it.
	Send Decision = "send"
	// Reclaim is like Send, for a record whose earlier lease has expired.
	Reclaim Decision = "reclaim"
	// Fail means mark the record failed without an attempt, because it has no attempts left or
	// another attempt might deliver a duplicate.
	Fail Decision = "fail"
	// Expire means mark the record expired without an attempt.
	Expire Decision = "expire"
	// RetryLater means that the record has failed before and its next attempt is not due yet.
	RetryLater Decision = "retry_later"
	// Wait means do nothing. The record is terminal, scheduled for later, leased, or behind another
	// message with its ordering key.
	Wait Decision = "wait"
)

// Decide returns what a worker should do with a record at time now. The processor's SQL implements
// the same rule: it claims a record if and only if Decide returns Send, Reclaim, Fail or Expire at
// the database's current time.
//
// All bounds are inclusive: a record is due at its DueAt and expired at its ExpiresAt, and a lease
// is expired at its LeasedUntil.
//
// One claim can take several records with the same ordering key, to deliver them in sequence.
// Decide applies to each as if the records before it had finished.
func Decide(m State, now time.Time) Decision {
	switch {
	case m.Status.Terminal() || m.LeasedUntil.After(now) || m.Behind:
		return Wait
	case m.DueAt.After(now) && m.Attempts > 0:
		return RetryLater
	case m.DueAt.After(now):
		return Wait
	case m.Status == StatusProcessing && m.AtMostOnce: // the last worker may have sent it
		return Fail
	case !m.ExpiresAt.IsZero() && !m.ExpiresAt.After(now):
		return Expire
	case m.Attempts >= m.MaxAttempts:
		return Fail
	case m.Status == StatusProcessing:
		return Reclaim
	default:
		return Send
	}
}
