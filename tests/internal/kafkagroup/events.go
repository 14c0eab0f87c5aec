package kafkagroup

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/gorm-outbox/outbox/transports/kafka"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"gorm.io/gorm"
)

const eventsPerStep = 60

// event is a payload. Numbers rise in the order of publication.
type event struct {
	Partition, Number int
	Fault             fault
}

// fault is what goes wrong with an event.
type fault string

const (
	fails     fault = "fails"      // once, after its write
	panics    fault = "panics"     // once, after its write
	failsLate fault = "fails late" // once, after its transaction has committed
	rejected  fault = "rejected"   // always
	doubled   fault = "doubled"    // the producer sends it twice
)

// events is what has been published and attempted.
type events struct {
	number    int               // of the last event
	published int64             // records that a handler must see
	want      [Partitions][]int // the numbers that must take effect
	calls     atomic.Int64      // attempts by members that were not killed
	failed    sync.Map          // has the events that have had their one failure
}

func (r *run) newProducer() *kgo.Client {
	options := []kgo.Opt{
		kgo.SeedBrokers(r.Brokers...), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		// A batch that is refused while the last transaction still ends waits for new metadata.
		kgo.MetadataMinAge(50 * time.Millisecond),
		kgo.RetryBackoffFn(func(int) time.Duration { return 50 * time.Millisecond }),
	}
	if r.Aborts {
		options = append(options, kgo.TransactionalID(r.Topic))
	}
	client, err := kgo.NewClient(options...)
	require.NoError(r.t, err)
	r.t.Cleanup(client.Close)
	return client
}

// publish sends the events of one step, among which is each fault.
func (r *run) publish() {
	faults := make([]fault, eventsPerStep)
	copy(faults, []fault{fails, panics, failsLate, rejected, doubled})
	r.random.Shuffle(len(faults), func(i, j int) { faults[i], faults[j] = faults[j], faults[i] })
	var records []*kgo.Record
	for _, f := range faults {
		e := r.newEvent(f)
		records = append(records, r.record(e))
		if f == doubled {
			records = append(records, r.record(e))
		}
		if f != rejected {
			r.want[e.Partition] = append(r.want[e.Partition], e.Number)
		}
	}
	r.published += int64(len(records))
	r.produce(records, kgo.TryCommit)
	if r.Aborts {
		var aborted []*kgo.Record
		for range eventsPerStep / 4 {
			aborted = append(aborted, r.record(r.newEvent("")))
		}
		r.produce(aborted, kgo.TryAbort)
	}
}

func (r *run) newEvent(f fault) event {
	r.number++
	return event{Partition: r.random.IntN(Partitions), Number: r.number, Fault: f}
}

func (r *run) record(e event) *kgo.Record {
	payload, err := json.Marshal(e)
	require.NoError(r.t, err)
	return &kgo.Record{
		Topic: r.Topic, Partition: int32(e.Partition), Value: payload,
		Headers: []kgo.RecordHeader{
			{Key: kafka.HeaderMessageID, Value: fmt.Append(nil, e.Number)},
			{Key: kafka.HeaderType, Value: []byte("counted")},
		},
	}
}

func (r *run) produce(records []*kgo.Record, end kgo.TransactionEndTry) {
	if r.Aborts {
		require.NoError(r.t, r.producer.BeginTransaction())
	}
	require.NoError(r.t, r.producer.ProduceSync(r.t.Context(), records...).FirstErr())
	if r.Aborts {
		require.NoError(r.t, r.producer.EndTransaction(r.t.Context(), end))
	}
}

// strikes reports whether e has the fault f, and has not failed yet.
func (r *run) strikes(e event, f fault) bool {
	if e.Fault != f {
		return false
	}
	_, before := r.failed.LoadOrStore(e, true)
	return !before
}

var errPlanned = errors.New("planned failure")

// handler returns the handler of a member, which writes one row for each event behind an inbox.
func (r *run) handler(m *Member) outbox.Transport {
	counted := outbox.Define[event](r.Topic, "counted")
	once := counted.Consume(r.db.DB, r.Topic, func(tx *gorm.DB, e event, _ outbox.Delivery) error {
		const insert = "INSERT INTO effects (part, number) VALUES (?, ?)"
		err := tx.Exec(insert, e.Partition, e.Number).Error
		rig.Pass(5 * time.Millisecond)
		switch {
		case m.dead.Load(), r.strikes(e, fails):
			return errPlanned
		case r.strikes(e, panics):
			panic(errPlanned)
		case e.Fault == rejected:
			return policy.Failure{Category: policy.CategoryRejected}
		}
		return err
	})
	return counted.Handle(func(ctx context.Context, e event, d outbox.Delivery) error {
		if m.dead.Load() {
			return errPlanned
		}
		r.busy.Store(m)
		r.calls.Add(1)
		m.calls.Add(1)
		_, err := once.Send(ctx, d)
		if err == nil && r.strikes(e, failsLate) {
			return errPlanned
		}
		return err
	})
}
