// Package transporttest checks the contract between the outbox and a transport. The test of a
// transport calls [Run] with a test double of its provider:
//
//	func TestContract(t *testing.T) {
//		transporttest.Run(t, transporttest.Case{
//			New: newTransport, Delivery: valid, Secrets: []string{apiKey},
//		})
//	}
//
// Run the test with the race detector. The package depends only on the standard library and the
// outbox.
package transporttest

import (
	"testing"

	"github.com/gorm-outbox/outbox"
)

// Case describes the transport under test.
type Case struct {
	// New returns a new transport and the double that it talks to, which should be a real server on
	// loopback if the protocol allows it. New stops both with t.Cleanup. The double accepts every
	// message until told otherwise. Required.
	New func(t *testing.T) (outbox.Transport, *Provider)
	// Delivery is a delivery that the provider accepts, with at least MessageID and ProviderKey
	// set. Use unique strings for the recipient and in the payload, because Run searches errors for
	// them. Required.
	Delivery outbox.Delivery
	// Secrets are strings that must not appear in any error, such as API keys, passwords and
	// signing secrets. The recipient and the strings in the payload are always included.
	Secrets []string

	NoID      bool // the provider returns no ID for a message that it accepts
	NoKey     bool // the protocol has no field for the provider key
	NoRefusal bool // the provider never rejects permanently: Provider.Refuse is nil
	NoHang    bool // the double cannot hang: Provider.Hang is nil
}

// Provider controls the test double of a provider. Accept, Refuse, Fail and Hang each remain in
// effect until the next call of one of them. A double that refuses or fails should quote what it
// received, including credentials, as careless providers do. Run then detects whether the transport
// passes it on.
type Provider struct {
	// Accept makes the double accept every message.
	Accept func()
	// Refuse makes the double reject every message permanently, for example as malformed.
	Refuse func()
	// Fail makes the double fail temporarily, for example as a busy server or by closing
	// connections.
	Fail func()
	// Hang makes the double receive messages but not respond while the caller waits. Everything
	// that it starts for a caller must end with the caller's connection or request. Otherwise it
	// looks like a leak in the transport.
	Hang func()
	// Keys returns one entry for each attempt that reached the provider, in order and regardless of
	// outcome. Each entry is the key that the provider deduplicates on, or any string if Case.NoKey
	// is set.
	Keys func() []string
	// Batch causes faults in the middle of a batch. Set it if the transport is an outbox.Batch.
	Batch *BatchFaults
}

// Run checks a transport in these subtests of t:
//
//   - success: Send returns the provider's ID and makes one request per call.
//   - ended: If the context is already done, Send returns immediately without calling the provider.
//   - permanent and transient: A failure has the right class, a category and a code. Send succeeds
//     again after a transient failure.
//   - hang: Send returns within [Prompt] after its context is done, even if the provider does not
//     respond. If the provider was reached, the outcome is unknown.
//   - concurrent: Send supports many concurrent calls.
//   - key: Every attempt at a message uses the same key, on every worker. Different messages use
//     different keys.
//   - batch: If the transport is an outbox.Batch, it sends several messages, and the same messages
//     always use the same keys.
//   - batch faults: After each of the [BatchFaults], a message counts as sent only if the provider
//     has it, and as unsent only if it does not. No message arrives twice.
//   - garbage: Send survives invalid deliveries.
//   - goroutines: No goroutine outlives a call or the transport.
//   - private: No error in the chain contains a secret, the recipient or the payload.
//
// Run counts goroutines, so no other test may run at the same time.
func Run(t *testing.T, c Case) {
	t.Helper()
	if problem := c.problem(); problem != "" {
		t.Fatal("transporttest: " + problem)
	}
	for _, check := range []struct {
		name string
		run  func(t *testing.T, c Case)
		not  bool // not applicable to the case
	}{
		{name: "success", run: checkSuccess},
		{name: "ended", run: checkEnded},
		{name: "permanent", run: checkPermanent, not: c.NoRefusal},
		{name: "transient", run: checkTransient},
		{name: "hang", run: checkHang, not: c.NoHang},
		{name: "concurrent", run: checkConcurrent},
		{name: "key", run: checkKey, not: c.NoKey},
		{name: "batch", run: checkBatch},
		{name: "batch faults", run: checkBatchFaults},
		{name: "garbage", run: checkGarbage},
		{name: "goroutines", run: checkGoroutines},
		{name: "private", run: checkPrivate},
	} {
		t.Run(check.name, func(t *testing.T) {
			if check.not {
				t.Skip("the Case excludes this check")
			}
			check.run(t, c)
		})
	}
}

// problem returns what is missing in the case, or "".
func (c Case) problem() string {
	switch {
	case c.New == nil:
		return "Case.New is nil"
	case c.Delivery.MessageID == "" || c.Delivery.ProviderKey == "":
		return "Case.Delivery needs a MessageID and a ProviderKey"
	default:
		return ""
	}
}

// open returns a transport and its double. It checks that the double can do what the case requires.
func (c Case) open(t *testing.T) (outbox.Transport, *Provider) {
	t.Helper()
	transport, p := c.New(t)
	switch {
	case transport == nil || p == nil:
		t.Fatal("transporttest: Case.New returned nil")
	case p.Accept == nil || p.Fail == nil || p.Keys == nil:
		t.Fatal("transporttest: Provider needs Accept, Fail and Keys")
	case (p.Refuse == nil) != c.NoRefusal:
		t.Fatal("transporttest: set Provider.Refuse, or set Case.NoRefusal")
	case (p.Hang == nil) != c.NoHang:
		t.Fatal("transporttest: set Provider.Hang, or set Case.NoHang")
	}
	return transport, p
}
