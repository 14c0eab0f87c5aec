package kafka

import (
	"context"
	"slices"
	"strconv"
	"sync"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/internal/handback"
	"github.com/twmb/franz-go/pkg/kgo"
)

// SendBatch produces several messages, then waits for all in-sync replicas to acknowledge them:
//
//	transport, err := outbox.Batch(outbox.BatchConfig{Size: 1000}, kafkaTransport.SendBatch)
//
// If a broker rejects a record batch, SendBatch produces each of its records again individually, as
// Send does. If ctx is done, only the unacknowledged messages have an unknown outcome.
func (t *Transport) SendBatch(
	ctx context.Context, ds []outbox.Delivery,
) ([]outbox.BatchResult, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	results := make([]outbox.BatchResult, len(ds))
	topics := map[string]*part{}
	memory := newBlock(len(ds))
	for i := range ds {
		record, err := t.record(&ds[i], memory)
		if err != nil {
			results[i].Err = err
			continue
		}
		p := topics[t.destination(record)]
		if p == nil {
			p = &part{}
			topics[t.destination(record)] = p
		}
		p.records, p.of = append(p.records, record), append(p.of, i)
	}
	if len(topics) == 0 {
		return results, nil
	}
	if err := t.reach(ctx); err != nil {
		return nil, err
	}
	var producing sync.WaitGroup
	for _, p := range topics {
		producing.Go(func() { p.errs = t.produceAll(ctx, p.records) })
	}
	producing.Wait()
	// A second try calls the application's functions, whose panics must reach the caller.
	for _, p := range topics {
		for n, i := range p.of {
			if n > 0 && batchRefused(p.errs[n]) && handback.Due(ctx) {
				results[i].Err = handback.Failure()
				continue
			}
			results[i] = t.result(ctx, &ds[i], p.records[n], p.errs[n])
		}
	}
	return results, nil
}

// part holds the records of one call that go to the same Kafka topic.
type part struct {
	records []*kgo.Record
	of      []int   // the message of each record
	errs    []error // the result of each record
}

// result returns what became of a message whose record was produced with this error.
func (t *Transport) result(
	ctx context.Context, d *outbox.Delivery, record *kgo.Record, err error,
) (r outbox.BatchResult) {
	switch {
	case err == nil:
		r.ExternalID = externalID(record)
	case batchRefused(err) && ctx.Err() != nil:
		r.Err = failure(ctx, errNotSent)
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

// produceAll is produce for several records of one topic. It returns the error of each, which is
// Canceled for those that the client has not finished.
func (t *Transport) produceAll(ctx context.Context, records []*kgo.Record) []error {
	sending := t.sending(t.destination(records[0]))
	if err := acquire(ctx, sending, 1); err != nil {
		return slices.Repeat([]error{err}, len(records))
	}
	var mu sync.Mutex
	errs := slices.Repeat([]error{context.Canceled}, len(records))
	open := len(records)
	waiting, finished := context.WithCancel(ctx)
	defer finished()
	go func() {
		for n, record := range records {
			t.cfg.Client.Produce(ctx, record, func(_ *kgo.Record, err error) {
				mu.Lock()
				defer mu.Unlock()
				errs[n] = err
				if open--; open == 0 {
					sending.Release(1)
					finished()
				}
			})
		}
		_ = t.cfg.Client.Flush(waiting) // only ends the client's linger; errs has the results
	}()
	<-waiting.Done()
	mu.Lock()
	defer mu.Unlock()
	return slices.Clone(errs)
}

// externalID returns partition:offset of a produced record.
func externalID(r *kgo.Record) string {
	id := strconv.AppendInt(make([]byte, 0, 32), int64(r.Partition), 10)
	return string(strconv.AppendInt(append(id, ':'), r.Offset, 10))
}
