// Package kafka delivers messages to Kafka. A message is sent when all in-sync replicas have
// acknowledged it.
//
//	client, err := kgo.NewClient(kgo.SeedBrokers("127.0.0.1:9092"))
//	transport, err := kafka.New(kafka.Config{Client: client})
//
// The idempotent producer of the client prevents duplicates within one attempt, but not between
// attempts. Kafka has no idempotency key that would do so. Consumers recognise a repeated message
// by the header outbox-message-id.
//
// The package is a separate module, so the outbox itself does not depend on a Kafka client.
package kafka

import (
	"context"
	"fmt"
	"math"
	"strings"
	"sync/atomic"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/transports/wire"
	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/semaphore"
)

// Headers of every record. A record also has the headers of the message, content-type and, in
// binary mode, the CloudEvents attributes. Type and tenant are omitted if they are empty.
const (
	HeaderMessageID = "outbox-message-id" // consumers deduplicate on it
	HeaderTopic     = "outbox-topic"      // the topic in the outbox, whatever it is in Kafka
	HeaderType      = "outbox-type"
	HeaderTenant    = "outbox-tenant"
)

// attributePrefix precedes the names of CloudEvents attributes in Kafka headers.
const attributePrefix = "ce_"

// Config configures a [Transport]. Only Client is required.
type Config struct {
	// Client produces the records. The application owns it and closes it. It must require
	// acknowledgements from all in-sync replicas, be idempotent, flush automatically and use no
	// transactions. These are the defaults of kgo.NewClient.
	//
	// Send does not wait for the client's kgo.ProducerLinger, except for the first record to a
	// topic that the client does not know yet.
	Client *kgo.Client
	// Topic returns the Kafka topic of a message. Nil means the topic of the message.
	//
	// Topics that start with __ are internal to Kafka, such as __consumer_offsets. They are refused
	// permanently, with code bad_topic, before anything is sent. Only the access control of Kafka
	// protects the topics of other software, such as _schemas.
	Topic func(d outbox.Delivery) string
	// Key returns the key of the record. Records with the same key go to the same partition, in the
	// order in which they are sent. Nil means the ordering key of the message, which keeps its
	// order in Kafka; without one, the tenant, or no key if the message has no tenant.
	Key func(d outbox.Delivery) []byte
	// Format encodes the message. Nil means wire.Payload. The attributes of wire.CloudEvents become
	// headers with the prefix ce_.
	Format wire.Format
}

// Transport is an [outbox.Transport] that produces to Kafka. It does not need to be closed.
type Transport struct {
	cfg Config
	// reached is true if a broker responded and no later attempt failed to reach one.
	reached atomic.Bool
	// sending has a share for each record in flight. See alone.
	sending *semaphore.Weighted
}

var _ outbox.Transport = (*Transport)(nil)

// New validates cfg and returns a transport. It sends nothing. The error wraps outbox.ErrInvalid.
func New(cfg Config) (*Transport, error) {
	if cfg.Topic == nil {
		cfg.Topic = func(d outbox.Delivery) string { return d.Topic }
	}
	if cfg.Key == nil {
		cfg.Key = partitionKey
	}
	if cfg.Format == nil {
		cfg.Format = wire.Payload
	}
	if problems := problemsOf(cfg.Client); len(problems) > 0 {
		return nil, fmt.Errorf("%w: kafka: %s", outbox.ErrInvalid, strings.Join(problems, "; "))
	}
	return &Transport{cfg: cfg, sending: semaphore.NewWeighted(alone)}, nil
}

// problemsOf returns the client settings that could lose, duplicate or never send a record.
func problemsOf(client *kgo.Client) []string {
	if client == nil {
		return []string{"Client is nil"}
	}
	var problems []string
	if client.OptValue(kgo.RequiredAcks) != kgo.AllISRAcks() {
		problems = append(problems, "the client must require kgo.AllISRAcks")
	}
	if client.OptValue(kgo.DisableIdempotentWrite) == true {
		problems = append(problems, "the client must not disable idempotent writes")
	}
	if client.OptValue(kgo.ManualFlushing) == true {
		problems = append(problems, "the client must not flush manually")
	}
	if id, _ := client.OptValue(kgo.TransactionalID).(string); id != "" {
		problems = append(problems, "the client must not be transactional")
	}
	return problems
}

// partitionKey is the default of Config.Key.
func partitionKey(d outbox.Delivery) []byte {
	switch {
	case d.OrderingKey != "":
		return []byte(d.OrderingKey)
	case d.TenantID != "":
		return []byte(d.TenantID)
	default:
		return nil
	}
}

// Send produces the message and waits until all in-sync replicas have it. The external id is
// partition:offset.
//
// A broker refuses a whole batch if one of its records is too large or invalid. Send then produces
// each record of the batch again, alone, so that only the bad one fails. The batch may still
// contain records that the application itself or another Transport produces with the same client to
// the same topic.
//
// If ctx ends, Send returns and the outcome is unknown. The client cannot cancel a record in flight
// and may still produce it.
func (t *Transport) Send(ctx context.Context, d outbox.Delivery) (string, error) {
	if err := ctx.Err(); err != nil {
		return "", err
	}
	record, err := t.record(&d, newBlock(1))
	if err != nil {
		return "", err
	}
	if err := t.reach(ctx); err != nil {
		return "", err
	}
	again := *record // because the client modifies the record
	err = t.produce(ctx, record, 1)
	if batchRefused(err) {
		record = &again
		err = t.produce(ctx, record, alone)
	}
	if err != nil {
		if !answered(err) {
			t.reached.Store(false)
		}
		return "", failure(ctx, err)
	}
	return externalID(record), nil
}

// reach checks that a broker responds, before the first record and after a connection failure.
// Without a connection, a record would stay in the client until the attempt ends. The outcome would
// be unknown, and the failure would not show a wrong password.
func (t *Transport) reach(ctx context.Context) error {
	if t.reached.Load() {
		return nil
	}
	if err := t.cfg.Client.Ping(ctx); err != nil {
		return unreached(err)
	}
	t.reached.Store(true)
	return nil
}

// alone is the share of Transport.sending that a record needs to be the only one in flight.
const alone = math.MaxInt64

// produce holds a share of t.sending until the client has finished with the record. It returns when
// ctx ends, although the client cannot cancel a record in flight. It uses ProduceSync because,
// unlike Produce, it sends at once and does not linger for more records.
func (t *Transport) produce(ctx context.Context, record *kgo.Record, share int64) error {
	if err := t.sending.Acquire(ctx, share); err != nil {
		return errNotSent
	}
	done := make(chan error, 1)
	go func() {
		defer t.sending.Release(share)
		done <- t.cfg.Client.ProduceSync(ctx, record).FirstErr()
	}()
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}
