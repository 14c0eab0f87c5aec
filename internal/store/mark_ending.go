package store

import (
	"time"

	"github.com/gorm-outbox/outbox/policy"
)

// Ending holds the columns of a record that tell whether Replace or Redact has ended it.
type Ending struct {
	Status         policy.Status // the record's status
	Category, Code *string       // its last error
	OrderingKey    *string       // nil if it has none

	CancelledAt, ReplacedAt, RedactedAt *time.Time // its marks
}

// SuppressedAsReplaced reports whether Replace has ended the record as suppressed, as it does if
// there is an idempotency key. A stored record can have that code without a ReplacedAt.
func (e Ending) SuppressedAsReplaced() bool {
	return e.OrderingKey != nil && e.suppressedWith(CodeReplaced)
}

// Erased reports whether Redact has ended the record. One without an idempotency key is then
// cancelled, but has neither of the marks that Cancel and Replace leave. If it was dead before, its
// dead_at is not the time of the erasure.
func (e Ending) Erased() bool {
	unmarked := e.Status == policy.StatusCancelled && e.CancelledAt == nil && e.ReplacedAt == nil
	return e.RedactedAt != nil && (unmarked || e.suppressedWith(CodeRedacted))
}

func (e Ending) suppressedWith(code string) bool {
	return e.Status.Dead() && e.Code != nil && *e.Code == code &&
		e.Category != nil && *e.Category == string(policy.CategorySuppressed)
}
