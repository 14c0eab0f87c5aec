package dashboard

import (
	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/policy"
)

// meanings explain the categories to people who do not know the library. They include those that
// only the summary of a period has.
var meanings = map[policy.Category]string{
	policy.CategoryNetwork: "The provider or endpoint could not be reached, dropped the " +
		"connection or responded with a server error.",
	policy.CategoryRateLimited: "The provider asked for fewer requests.",
	policy.CategoryIdempotencyConflict: "The provider was still working on an earlier request " +
		"for this message.",
	policy.CategoryTimeout: "The provider or endpoint did not respond in time. It may have " +
		"accepted the message.",
	policy.CategoryPanic:   "The application's code for sending the message panicked.",
	policy.CategoryUnknown: "The error did not reveal its cause.",
	policy.CategoryCredentials: "The provider refused the sending account, its API key or its " +
		"permissions.",
	policy.CategoryBilling:  "The provider requires a payment for the sending account.",
	policy.CategoryRejected: "The provider or endpoint refused the message.",
	policy.CategoryTemplate: "The template is unknown or does not match the message's data.",
	policy.CategoryNumber: "The recipient does not exist or cannot receive messages, as with an " +
		"unknown mailbox or phone number.",
	policy.CategoryWindow: "The channel did not allow the message at that time, as WhatsApp " +
		"does outside its 24-hour window.",
	policy.CategoryPayload:    "The message's data could not be decoded.",
	policy.CategorySuppressed: "The application decided not to send the message.",
	policy.CategoryDeferred:   "The application postponed the message without an attempt.",
	policy.CategoryOutcomeUnknown: "The message may or may not have arrived. It is not retried, " +
		"because it must not arrive twice.",
	policy.CategoryLeaseExpired: "The worker stopped before it reported an outcome. The message " +
		"may have arrived.",
	policy.CategoryAttemptsExhausted: "The message was due, but had no attempts left.",

	"bounced": "The provider accepted the message, and then reported that it did not arrive.",
	"reported_failed": "The provider accepted the message, and then reported that it could not " +
		"send it.",
	"expired": "The message expired before any attempt, for example behind a breaker, a pause, " +
		"a limit or a backlog.",
	"": "A pause, a rate or a breaker held the message back, no processor was running, or " +
		"other messages came first.",
}

// reportCategories are the categories under which the summary of a period counts failure reports.
var reportCategories = map[string]outbox.ReportStatus{
	"bounced": outbox.ReportBounced, "reported_failed": outbox.ReportFailed,
}

func isReport(category string) bool { return reportCategories[category] != "" }

// causeName returns a category and a code, or a description for messages that were only delayed.
func causeName(category, code string) string {
	if category == "" {
		return "Delayed without a failed attempt"
	}
	return errorName(category, code)
}

// meaning explains a category. It is empty for one that a transport has defined.
func meaning(category string) string { return meanings[policy.Category(category)] }
