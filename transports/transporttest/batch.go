package transporttest

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
)

// batcher is a transport that outbox.Batch has returned.
type batcher interface {
	SendBatch(ctx context.Context, ds []outbox.Delivery) []outbox.BatchResult
}

// together is the number of messages that checkBatch sends in one call.
const together = 5

// checkBatch checks what a transport does with several messages. Others have nothing to check.
func checkBatch(t *testing.T, c Case) {
	transport, p := c.open(t)
	b, ok := transport.(batcher)
	if !ok {
		t.Skip("the transport is not an outbox.Batch")
	}
	ds := batchOf(c, 0)
	checkAccepted(t, c, sendBatch(t, b, ds))
	first := p.Keys()
	for i := range ds {
		ds[i].UnknownSince = time.Now() // the response was lost
	}
	p.Fail()
	for i, r := range sendBatch(t, b, batchOf(c, 2*together)) {
		if r.Err == nil {
			t.Errorf("the provider is failing, but message %d counts as sent", i)
		}
	}
	p.Accept()
	before := len(p.Keys())
	failed := func(r outbox.BatchResult) bool { return r.Err != nil }
	recovered := poll(func() bool {
		return !slices.ContainsFunc(sendBatch(t, b, ds), failed)
	})
	if !recovered {
		t.Error("the provider accepts again, but the batch still fails")
	}
	again := p.Keys()[before:]
	sendBatch(t, b, batchOf(c, together))
	if c.NoKey {
		return
	}
	for _, key := range again {
		if !slices.Contains(first, key) {
			t.Errorf("the same messages were sent with the keys %q and then %q", first, key)
		}
	}
	if all := p.Keys(); slices.Contains(first, all[len(all)-1]) {
		t.Errorf("other messages have the same key, %q", all[len(all)-1])
	}
}

// batchOf returns deliveries of different messages, each with its own number.
func batchOf(c Case, from int) (ds []outbox.Delivery) {
	for n := range together {
		ds = append(ds, another(c.Delivery, from+n))
	}
	return ds
}

func sendBatch(t *testing.T, b batcher, ds []outbox.Delivery) []outbox.BatchResult {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), usual)
	defer cancel()
	results := b.SendBatch(ctx, ds)
	if len(results) != len(ds) {
		t.Fatalf("%d messages have %d results", len(ds), len(results))
	}
	return results
}

func checkAccepted(t *testing.T, c Case, results []outbox.BatchResult) {
	t.Helper()
	ids := map[string]bool{}
	for i, r := range results {
		if r.Err != nil {
			t.Fatalf("the provider accepts, but message %d of a batch failed: %v", i, r.Err)
		}
		ids[r.ExternalID] = true
	}
	if !c.NoID && len(ids) != len(results) {
		t.Errorf("%d messages of a batch have %d ids", len(results), len(ids))
	}
}
