// Package whatsapp sends messages as approved WhatsApp templates, through Kapso or directly through
// Meta's Cloud API:
//
//	sender, err := whatsapp.Cloud(whatsapp.CloudConfig{}) // Kapso
//	transport, err := whatsapp.New(whatsapp.Config{
//		Credentials: credentialsOf, Params: fill, Sender: sender,
//	})
//
// For Meta, set CloudConfig.BaseURL to [MetaURL] and CloudConfig.Auth to [AuthBearer].
//
// A message's Recipient is a phone number in international format, or the business-scoped ID of a
// user who hides their number, such as US.13491208655302741918. Its Type is the template name,
// unless Params returns a different one.
//
// # Duplicates
//
// WhatsApp has no idempotency keys. If a response is lost, the outbox retries a message that may
// already have been delivered. Kapso's queue does support idempotency keys; see CloudConfig.Queue.
// Where a duplicate is worse than a loss, you can also set AtMostOnce in the topic's
// outbox.TopicConfig. Failures with a known outcome are still retried, because every failure from
// this package says whether its outcome is unknown.
//
// # Delivery reports
//
// A message that the provider accepted can still fail, because most rejections arrive later by
// webhook. [StatusHandler] receives them and stores them on the message's record.
//
// # Failures
//
// Failures are classified by the provider's error code, or by the HTTP status if there is no code.
// A failure contains the code, but never the provider's error message, the recipient, the
// parameters or the credentials.
package whatsapp
