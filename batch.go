package outbox

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"time"

	"github.com/gorm-outbox/outbox/internal/batch"
	"github.com/gorm-outbox/outbox/internal/check"
	"github.com/gorm-outbox/outbox/internal/store"
	"github.com/gorm-outbox/outbox/internal/worker"
	"github.com/gorm-outbox/outbox/policy"
)

// DefaultBatchWait is the default of [BatchConfig].Wait.
const DefaultBatchWait = 10 * time.Millisecond

// BatchConfig configures [Batch]. Only Size is required.
type BatchConfig struct {
	// Size is the maximum number of messages in one call, 1 to 1000.
	Size int
	// Wait is how long a message that finds the topic idle waits for others to share its call, up
	// to 1 s. Zero: 10 ms.
	Wait time.Duration
	// Group, if set, returns what the messages of one call must have in common, such as the tenant
	// if each has its own credentials. It must return quickly. Nil: any messages share a call.
	// With AtMostOnce, nothing is claimed ahead, so calls are small if there are many groups.
	Group func(Delivery) string
	// Keyed means that the provider recognizes a repeat only by the [BatchKey] of its call. The
	// messages of each call are then stored first, which costs one statement. A call with an
	// unknown outcome is repeated whole, even beyond the BatchSize, and is never divided. With
	// ordering keys, Plugin.Fair, PerTenant or a Rate, messages are sent one by one.
	Keyed bool
}

// BatchResult is the result of one message of a batch, as [Transport] returns it for one message.
type BatchResult struct {
	ExternalID string // the provider's id of the message; may be empty
	Err        error  // nil: the provider has accepted the message
}

// BatchFunc delivers several messages in one call, and returns one result for each, in the same
// order. If it returns an error instead, that is the result of every message.
type BatchFunc func(ctx context.Context, ds []Delivery) ([]BatchResult, error)

// Batch returns a transport that delivers up to cfg.Size messages with one call of send:
//
//	transport, err := outbox.Batch(outbox.BatchConfig{Size: 10}, sendToQueue)
//
// A call takes the messages that are due when it starts. Each has its own outcome, attempts and
// retries, and all that a [TopicConfig] sets counts messages, except that Concurrency counts calls.
// The topic has senders of its own, as many as the processor if it has no Concurrency. A call never
// contains two messages of one ordering key. [TopicConfig].Before has half of the Timeout. It is
// called for at most 20 messages of the topic at once, or for Concurrency if that is more.
//
// If a call fails as a whole, one message may be the cause. After a permanent failure, and from the
// third attempt after any other error or a panic, Batch sends a message alone to see whether the
// provider works. If so, it halves the others until only those at fault fail; if not, they are
// retried. These calls share the Timeout, and what is left at its end is retried. With Keyed or
// AtMostOnce, a call with an unknown outcome, such as one that panicked, is not divided. If send
// returns a wrong number of results, none of the messages counts as sent.
//
// Pass the transport to the processor itself. Within another one, such as [Limit] or [Mux], it
// sends one message at a time. Batch returns [ErrInvalid] if cfg is not valid or send is nil.
func Batch(cfg BatchConfig, send BatchFunc) (Transport, error) {
	setDefault(&cfg.Wait, DefaultBatchWait)
	var found check.Problems
	check.Between(&found, "Size", cfg.Size, 1, worker.MaxBatchSize)
	check.Between(&found, "Wait", cfg.Wait, 0, time.Second)
	found.Unless(send != nil, "the function is nil")
	if err := found.Err("Batch"); err != nil {
		return nil, err
	}
	return &batched{cfg: cfg, send: send}, nil
}

// BatchKey returns the idempotency key for a call with these messages, of at most 256 visible ASCII
// characters. For one message, it is its ProviderKey.
//
// With [BatchConfig].Keyed, the call after a lost response or the death of a worker has the same
// key, unless one of its messages has ended or was revised, or the configuration has changed. The
// provider may then deliver the others twice.
func BatchKey(ds []Delivery) string {
	if len(ds) == 1 {
		return ds[0].ProviderKey
	}
	hash := sha256.New()
	for _, d := range ds {
		hash.Write([]byte(d.ProviderKey + "\n"))
	}
	return hex.EncodeToString(hash.Sum(nil))
}

type batched struct {
	cfg  BatchConfig
	send BatchFunc
}

// Send delivers one message.
func (b *batched) Send(ctx context.Context, d Delivery) (string, error) {
	results, err := b.call(ctx, []Delivery{d})
	if err != nil {
		return "", err
	}
	return results[0].ExternalID, results[0].Err
}

// SendBatch delivers messages as a first attempt does, and returns one result for each.
// transporttest calls it.
func (b *batched) SendBatch(ctx context.Context, ds []Delivery) (results []BatchResult) {
	claims := make([]*store.Claim, len(ds))
	for i := range claims {
		claims[i] = &store.Claim{ID: int64(i)}
	}
	send := func(ctx context.Context, claims []*store.Claim) ([]batch.Result, error) {
		part := make([]Delivery, len(claims))
		for i, c := range claims {
			part[i] = ds[c.ID]
		}
		return b.call(ctx, part)
	}
	for _, r := range (batch.Sender{Send: send}).Deliver(ctx, claims) {
		results = append(results, BatchResult{ExternalID: r.ExternalID, Err: r.Err})
	}
	return results
}

// call makes one call. It returns one result for each message, or an error for all.
func (b *batched) call(ctx context.Context, ds []Delivery) ([]batch.Result, error) {
	returned, err := b.send(ctx, ds)
	if err != nil {
		return nil, err
	}
	if len(returned) != len(ds) {
		return nil, &policy.Failure{
			Category: policy.CategoryUnknown, Code: "wrong_number_of_results", OutcomeUnknown: true,
			Err: fmt.Errorf("the function passed to Batch returned %d results for %d messages; "+
				"it must return one for each, in the same order", len(returned), len(ds)),
		}
	}
	results := make([]batch.Result, len(ds))
	for i, r := range returned {
		results[i] = batch.Result{ExternalID: r.ExternalID, Err: r.Err}
	}
	return results, nil
}

// batch returns how the transport takes several messages, for the worker.
func (t TopicConfig) batch(fair bool) worker.Batch {
	b, ok := t.Transport.(*batched)
	divides := fair || t.PerTenant > 0 || t.Rate.PerSecond > 0
	if !ok || b.cfg.Keyed && divides {
		return worker.Batch{}
	}
	calls := worker.Batch{Size: b.cfg.Size, Wait: b.cfg.Wait, Keyed: b.cfg.Keyed}
	if b.cfg.Group != nil {
		calls.Group = func(c *store.Claim) (group string) {
			defer func() {
				if recover() != nil {
					group = c.MessageID // alone: its credentials are not known
				}
			}()
			return b.cfg.Group(deliveryOf(c))
		}
	}
	return calls
}

// sendBatch is send for several claims of one topic.
func (p *Processor) sendBatch(ctx context.Context, claims []*store.Claim) ([]batch.Result, error) {
	ds := make([]Delivery, len(claims))
	for i, c := range claims {
		ds[i] = p.delivery(c)
	}
	return p.transport[claims[0].Topic].(*batched).call(ctx, ds)
}
