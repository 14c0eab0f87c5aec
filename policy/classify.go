package policy

import "time"

// Class says whether a retry can help.
type Class string

// The classes. If the Class of a [Failure] is empty, the class of its category applies.
const (
	OK        Class = "ok"
	Transient Class = "transient"
	Permanent Class = "permanent"
)

// Category groups failures by what an operator has to do about them. Transports may define their
// own categories. A category that is not listed here is transient, so that an unknown fault delays
// a message but never drops it.
type Category string

// The predefined categories. The first two groups are transient, the third is permanent. The second
// group is for faults of the sender's account: the provider refuses every message of the topic
// until the account is fixed.
const (
	// CategoryNetwork means that the provider is unreachable, reset the connection or had a server
	// error.
	CategoryNetwork Category = "network"
	// CategoryRateLimited means that the provider asks for fewer requests.
	CategoryRateLimited Category = "rate_limited"
	// CategoryIdempotencyConflict means that the provider is still processing a request with the
	// same key.
	CategoryIdempotencyConflict Category = "idempotency_conflict"
	// CategoryTimeout means that there was no answer in time. The processor sets it.
	CategoryTimeout Category = "timeout"
	// CategoryPanic means that the transport panicked. The processor sets it.
	CategoryPanic Category = "panic"
	// CategoryUnknown means that the error does not reveal its cause.
	CategoryUnknown Category = "unknown"

	// CategoryCredentials means that the sender's key, account or permission is refused.
	CategoryCredentials Category = "credentials"
	// CategoryBilling means that the account has to be paid first.
	CategoryBilling Category = "billing"

	// CategoryRejected means that the provider refuses the message.
	CategoryRejected Category = "rejected"
	// CategoryTemplate means that the template is unknown or does not fit its data.
	CategoryTemplate Category = "template"
	// CategoryNumber means that the recipient does not exist or cannot receive messages.
	CategoryNumber Category = "number"
	// CategoryWindow means that the channel does not allow the message at this time.
	CategoryWindow Category = "window"
	// CategoryPayload means that the payload cannot be decoded.
	CategoryPayload Category = "payload"
	// CategorySuppressed means that the application decided not to send the message.
	CategorySuppressed Category = "suppressed"
)

// CategoryDeferred marks a record that the application has deferred without an attempt. The code is
// its reason.
const CategoryDeferred Category = "deferred"

// CategoryOutcomeUnknown marks a record of an at-most-once topic that may or may not have been
// delivered. A person has to decide what to do. The code says how the attempt ended.
const CategoryOutcomeUnknown Category = "outcome_unknown"

// Categories of records that end without another attempt. Their code repeats the category.
const (
	// CategoryLeaseExpired means that the last allowed attempt never reported an outcome.
	CategoryLeaseExpired Category = "lease_expired"
	// CategoryAttemptsExhausted means that the record was due but had no attempts left.
	CategoryAttemptsExhausted Category = "attempts_exhausted"
)

// Minimum waits before a retry. After an idempotency conflict the provider is still processing the
// first request, and a quick retry would conflict again. Fixing an account takes longer than
// seconds.
const (
	conflictDelay = 60 * time.Second
	accountDelay  = 60 * time.Second
)

// TransientCategories returns the predefined transient categories, for tests and dashboards.
func TransientCategories() []Category {
	return []Category{
		CategoryNetwork, CategoryRateLimited, CategoryIdempotencyConflict, CategoryTimeout,
		CategoryPanic, CategoryUnknown,
		CategoryCredentials, CategoryBilling,
	}
}

// PermanentCategories returns the permanent categories, for tests and dashboards.
func PermanentCategories() []Category {
	return []Category{
		CategoryRejected, CategoryTemplate, CategoryNumber, CategoryWindow, CategoryPayload,
		CategorySuppressed,
	}
}

// Class returns Permanent for the categories of [PermanentCategories] and Transient for all others.
func (c Category) Class() Class {
	switch c {
	case CategoryRejected, CategoryTemplate, CategoryNumber, CategoryWindow, CategoryPayload,
		CategorySuppressed:
		return Permanent
	default:
		return Transient
	}
}

// Account reports whether the category is a fault of the sender's account: credentials or billing.
func (c Category) Account() bool { return c == CategoryCredentials || c == CategoryBilling }

// Provider reports whether the category means that the provider fails for every message: network,
// timeout, credentials or billing. These failures count for a [Breaker].
func (c Category) Provider() bool {
	return c == CategoryNetwork || c == CategoryTimeout || c.Account()
}

// MinDelay returns the minimum wait before a retry: 60 s for an idempotency conflict and for a
// fault of the account, zero for all other categories.
func (c Category) MinDelay() time.Duration {
	switch {
	case c == CategoryIdempotencyConflict:
		return conflictDelay
	case c.Account():
		return accountDelay
	default:
		return 0
	}
}

// Scope says which messages a failure affects.
type Scope string

// The scopes of a [Failure].
const (
	ScopeTopic  Scope = ""       // all messages of the topic
	ScopeTenant Scope = "tenant" // messages of this tenant, which has its own credentials
)

// Failure is the error with which a transport reports what went wrong. Return it by value or by
// pointer, bare or wrapped. An error that contains no Failure is transient; [FailureOf] derives its
// category and code.
type Failure struct {
	// Category is the kind of the failure. Empty: unknown.
	Category Category
	// Code is the provider's own error code. It is cut to 64 characters when stored. Empty: derived
	// from Err.
	Code string
	// Class overrides the class of the category. Empty: the category's.
	Class Class
	// RetryAfter is the minimum wait that the provider asks for. Zero or less: none.
	RetryAfter time.Duration
	// RetryAlone limits RetryAfter to this message, as for a limit per recipient. Other messages
	// are not slowed down.
	RetryAlone bool
	// Scope says which messages a RetryAfter or a fault of the provider affects. Empty: all of the
	// topic.
	Scope Scope
	// OutcomeUnknown means that the provider may have accepted the message, as after a timeout.
	OutcomeUnknown bool
	// Unattempted means that the provider was not called. The attempt of a transient failure is not
	// counted. A permanent failure rejects the message, and is no part of a streak of [Refusals].
	Unattempted bool
	// Err is the cause, for the application's own logs. The outbox never logs it, and stores its
	// text only through ProcessorConfig.ErrorText.
	Err error
}

// Error returns only the category and the code, because the text of the cause may contain the
// recipient or the payload. Use Unwrap to get the cause.
func (f Failure) Error() string {
	text := "outbox: delivery failed: " + string(f.category())
	if f.Code != "" {
		text += "/" + f.Code
	}
	return text
}

// Unwrap returns the cause.
func (f Failure) Unwrap() error { return f.Err }

func (f Failure) category() Category {
	if f.Category == "" {
		return CategoryUnknown
	}
	return f.Category
}

func (f Failure) class() Class {
	if f.Class == "" {
		return f.category().Class()
	}
	return f.Class
}

// Classify returns the class of an error that a transport returned. nil is OK. A [Failure] anywhere
// in the tree of err determines the class. Every other error is Transient.
func Classify(err error) Class {
	if err == nil {
		return OK
	}
	f, _ := AsFailure(err)
	if f.class() == OK { // an error is never a success, even if its Class is OK
		return Transient
	}
	return f.class()
}
