package outboxtest

import (
	"testing"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/outboxtest/internal/chaos"
	"github.com/gorm-outbox/outbox/outboxtest/internal/table"
	"gorm.io/gorm"
)

// ChaosOptions configures [Chaos]. The zero value works for a transport that accepts any message.
type ChaosOptions struct {
	// Messages is the number of messages to send. Twenty are enough to trigger every fault.
	// Defaults to 100.
	Messages int
	// Message returns the nth message, starting at 0. Its MaxAttempts is ignored, because faults
	// use up attempts. By default, messages have the topic "chaos" and the payload {"n": n}.
	Message func(n int) outbox.Message
	// Received returns the MessageID or ProviderKey of every delivery that the receiver accepted,
	// including duplicates. It is called once, at the end. If nil, a message counts as received
	// when the transport returns no error, so Chaos cannot detect a transport that loses messages.
	Received func() []string
	// Plugin selects the outbox if there are several.
	Plugin outbox.Plugin
}

// Chaos delivers messages through the transport while injecting worker, statement and provider
// failures. It then compares what was committed with what was delivered, and fails the test unless:
//
//   - every committed message was delivered, and no rolled-back message was;
//   - every duplicate is explained by an injected fault;
//   - no result was recorded for a worker whose lease had expired.
//
// On success it logs the faults and the duplicates that they caused.
//
// Chaos runs several workers in this process and injects the same faults on every run. Workers
// crash before and after calling the transport. Statements fail before they run, or run and lose
// their response. The provider accepts a message but its response is lost. Leases expire while a
// worker is busy, and that worker continues after another has taken over. Chaos expires leases
// itself instead of waiting for them, so a run takes a few seconds at most.
//
// The faults are injected in the test process, and touch neither the network nor the server.
//
// The outbox in db must have no unfinished messages and no other workers. The transport should call
// a test server, not the real provider.
func Chaos(t testing.TB, db *gorm.DB, transport outbox.Transport, o ChaosOptions) {
	t.Helper()
	if o.Messages == 0 {
		o.Messages = 100
	}
	messages := make([]outbox.Message, o.Messages)
	for n := range messages {
		messages[n] = outbox.Message{Topic: "chaos", Payload: map[string]int{"n": n}}
		if o.Message != nil {
			messages[n] = o.Message(n)
		}
		messages[n].MaxAttempts = 1000
	}
	chaos.Run(t, db, transport, chaos.Options{
		Plugin: table.Locate(db, o.Plugin), Messages: messages, Received: o.Received,
	})
}
