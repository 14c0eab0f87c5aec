// Package cloud holds what the cloud queue transports share. Package amazon delivers to Amazon SQS
// and SNS, package google to Google Pub/Sub, and package azure to Azure Service Bus. Package
// amazonses sends email through Amazon SES. A program compiles only the clients of the packages
// that it imports.
//
// They form a separate module, so the core does not depend on these clients. Package google is a
// module of its own, so that the others do not raise an application's gRPC and OpenTelemetry.
package cloud

// Attributes set on every message, in addition to the message's own headers and content-type. Empty
// values are omitted, because Amazon rejects them.
const (
	HeaderMessageID = "outbox-message-id" // consumers deduplicate on it
	HeaderTopic     = "outbox-topic"      // the outbox topic
	HeaderType      = "outbox-type"
	HeaderTenant    = "outbox-tenant"
)
