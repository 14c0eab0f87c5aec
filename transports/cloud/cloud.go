// Package cloud has what the transports for the queues of cloud providers have in common. The
// package amazon delivers to Amazon SQS and SNS, google to Google Pub/Sub, and azure to Azure
// Service Bus. A program compiles only the client of the provider that it imports.
//
// All of them are one separate module, so the outbox itself does not depend on these clients.
package cloud

// Attributes of every message. A message also has the headers with which it was enqueued, and
// content-type. Empty values are omitted, because Amazon refuses them.
const (
	HeaderMessageID = "outbox-message-id" // consumers deduplicate on it
	HeaderTopic     = "outbox-topic"      // the topic in the outbox
	HeaderType      = "outbox-type"
	HeaderTenant    = "outbox-tenant"
)
