package kafka

import (
	"context"
	"strconv"

	"github.com/gorm-outbox/outbox"
	"github.com/twmb/franz-go/pkg/kgo"
)

// SendBatch produces several messages and waits once until all in-sync replicas have them:
//
//	transport, err := outbox.Batch(outbox.BatchConfig{Size: 1000}, kafkaTransport.SendBatch)
//
// If a broker refuses a batch of records, SendBatch produces each of them again, alone, as Send
// does.
func (t *Transport) SendBatch(
	ctx context.Context, ds []outbox.Delivery,
) ([]outbox.BatchResult, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	results := make([]outbox.BatchResult, len(ds))
	records := make([]*kgo.Record, 0, len(ds))
	of := make([]int, 0, len(ds)) // the message of each record
	memory := newBlock(len(ds))
	for i := range ds {
		record, err := t.record(&ds[i], memory)
		if err != nil {
			results[i].Err = err
			continue
		}
		records = append(records, record)
		of = append(of, i)
	}
	if len(records) == 0 {
		return results, nil
	}
	if err := t.reach(ctx); err != nil {
		return nil, err
	}
	produced, err := t.produceAll(ctx, records)
	if err != nil {
		t.reached.Store(false)
		return nil, failure(ctx, err)
	}
	failed := map[*kgo.Record]error{} // the results have another order
	for _, p := range produced {
		if p.Err != nil {
			failed[p.Record] = p.Err
		}
	}
	for n, i := range of {
		results[i] = t.result(ctx, &ds[i], records[n], failed[records[n]])
	}
	return results, nil
}

// result returns what became of a message whose record was produced with this error.
func (t *Transport) result(
	ctx context.Context, d *outbox.Delivery, record *kgo.Record, err error,
) (r outbox.BatchResult) {
	switch {
	case err == nil:
		r.ExternalID = externalID(record)
	case batchRefused(err):
		r.ExternalID, r.Err = t.Send(ctx, *d)
	default:
		if !answered(err) {
			t.reached.Store(false)
		}
		r.Err = failure(ctx, err)
	}
	return r
}

// produceAll is produce for several records.
func (t *Transport) produceAll(
	ctx context.Context, records []*kgo.Record,
) (kgo.ProduceResults, error) {
	if err := t.sending.Acquire(ctx, 1); err != nil {
		return nil, errNotSent
	}
	done := make(chan kgo.ProduceResults, 1)
	go func() {
		defer t.sending.Release(1)
		done <- t.cfg.Client.ProduceSync(ctx, records...)
	}()
	select {
	case results := <-done:
		return results, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// externalID returns partition:offset of a produced record.
func externalID(r *kgo.Record) string {
	id := strconv.AppendInt(make([]byte, 0, 32), int64(r.Partition), 10)
	return string(strconv.AppendInt(append(id, ':'), r.Offset, 10))
}
