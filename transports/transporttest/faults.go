package transporttest

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/policy"
)

// BatchFaults makes a test double fail in the middle of the next batch. Each fault receives the
// third of five messages before they are sent, and may modify it. Leave a fault nil if the protocol
// cannot produce it.
type BatchFaults struct {
	// Copies returns how many times the provider has stored a message. Required.
	Copies func(d outbox.Delivery) int
	// Disconnect makes the double store messages and close the connection instead of responding.
	Disconnect func(d *outbox.Delivery)
	// Truncate makes the double store the messages and cut off its response partway.
	Truncate func(d *outbox.Delivery)
	// Stall makes the double acknowledge every message except d, for which it never responds.
	Stall func(d *outbox.Delivery)
	// Refuse makes the double reject d permanently and accept the rest.
	Refuse func(d *outbox.Delivery)
}

const (
	odd       = together / 2 // the message that a fault gets
	stallTime = time.Second  // timeout of a batch that gets no complete response
)

const lacksFault = "the test double cannot produce this fault"

// checkBatchFaults checks that a batch reports the true outcome of each message.
func checkBatchFaults(t *testing.T, c Case) {
	checked := false
	for name, check := range map[string]func(*testing.T, batcher, *BatchFaults, []outbox.Delivery){
		"disconnect": func(t *testing.T, b batcher, f *BatchFaults, ds []outbox.Delivery) {
			checkLost(t, b, f, f.Disconnect, ds)
		},
		"truncate": func(t *testing.T, b batcher, f *BatchFaults, ds []outbox.Delivery) {
			checkLost(t, b, f, f.Truncate, ds)
		},
		"stall": checkStall, "refuse": checkRefuseOne,
	} {
		applies := true
		t.Run(name, func(t *testing.T) {
			defer func() { checked = checked || !t.Skipped() }()
			transport, p := c.open(t)
			b, ok := transport.(batcher)
			if applies = ok && p.Batch != nil; !applies {
				t.Skip("needs an outbox.Batch and Provider.Batch")
			}
			if p.Batch.Copies == nil {
				t.Fatal("transporttest: BatchFaults needs Copies")
			}
			checkAccepted(t, c, sendBatch(t, b, batchOf(c, 0))) // opens the connection
			check(t, b, p.Batch, batchOf(c, together))
		})
		if !applies {
			break
		}
	}
	if !checked {
		t.Skip("no fault applies")
	}
}

// checkLost checks a fault after which the provider has messages that it has not acknowledged.
func checkLost(
	t *testing.T, b batcher, f *BatchFaults, fault func(*outbox.Delivery), ds []outbox.Delivery,
) {
	if fault == nil {
		t.Skip(lacksFault)
	}
	fault(&ds[odd])
	results := sendWithin(b, ds, stallTime)
	stored := func(d outbox.Delivery) bool { return f.Copies(d) > 0 }
	if !poll(func() bool { return slices.ContainsFunc(ds, stored) }) {
		t.Fatal("the provider has stored no message, so the fault came too early")
	}
	checkTruth(t, f, ds, results)
}

func checkStall(t *testing.T, b batcher, f *BatchFaults, ds []outbox.Delivery) {
	if f.Stall == nil {
		t.Skip(lacksFault)
	}
	f.Stall(&ds[odd])
	results := sendWithin(b, ds, stallTime)
	checkTruth(t, f, ds, results)
	for i, r := range results {
		if (r.Err == nil) == (i == odd) {
			t.Errorf("only message %d is not acknowledged, but message %d has: %v", odd, i, r.Err)
		}
	}
}

// checkRefuseOne allows unknown outcomes at the first attempt, because some brokers close the
// connection to refuse a message. The second attempt must find the one at fault.
func checkRefuseOne(t *testing.T, b batcher, f *BatchFaults, ds []outbox.Delivery) {
	if f.Refuse == nil {
		t.Skip(lacksFault)
	}
	f.Refuse(&ds[odd])
	bad := ds[odd].MessageID
	results := sendBatch(t, b, ds)
	checkTruth(t, f, ds, results)
	var again []outbox.Delivery
	settled := func(d outbox.Delivery, err error) bool {
		return d.MessageID == bad && policy.Classify(err) == policy.Permanent ||
			d.MessageID != bad && err == nil
	}
	for i, d := range ds {
		if err := results[i].Err; policy.Classify(err) == policy.Transient {
			d.UnknownSince = time.Now()
			again = append(again, d)
		} else if !settled(d, err) {
			t.Errorf("only message %d is refused, but message %d has: %v", odd, i, err)
		}
	}
	if len(again) == 0 {
		return
	}
	for i, r := range sendBatch(t, b, again) {
		if !settled(again[i], r.Err) {
			t.Errorf("one message is refused, and the second attempt at a message has: %v", r.Err)
		}
	}
}

func sendWithin(b batcher, ds []outbox.Delivery, limit time.Duration) []outbox.BatchResult {
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	return b.SendBatch(ctx, ds)
}

// checkTruth compares the results of one call with what the provider has stored.
func checkTruth(t *testing.T, f *BatchFaults, ds []outbox.Delivery, results []outbox.BatchResult) {
	t.Helper()
	for i, r := range results {
		switch copies := f.Copies(ds[i]); {
		case copies > 1:
			t.Errorf("message %d arrived %d times in one attempt", i, copies)
		case r.Err == nil && copies == 0:
			t.Errorf("message %d counts as sent, but the provider does not have it", i)
		case r.Err != nil && copies == 1 && !policy.FailureOf(r.Err).OutcomeUnknown:
			t.Errorf("the provider has message %d, but it counts as unsent: %v", i, r.Err)
		}
	}
}
