// Package watermill delivers messages through any Watermill publisher, and therefore to any broker
// that Watermill supports:
//
//	transport, err := watermill.New(watermill.Config{Publisher: publisher})
//
// The outbox marks a message as sent when Publish returns, so the publisher must wait for the
// broker's acknowledgment. Do not use an asynchronous publisher: watermill-kafka needs
// RequiredAcks=WaitForAll, and watermill-amqp needs ConfirmDelivery. If the outbox has a native
// transport for your broker, prefer it, because it classifies the broker's errors.
//
// This package is a separate module, so the core does not depend on Watermill.
package watermill

import (
	"context"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"unicode"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/internal/handback"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/gorm-outbox/outbox/transports/wire"
)

// Metadata keys set on every message. The metadata also includes the message's headers,
// content-type and, in binary mode, the CloudEvents attributes. Empty values and values that
// duplicate an attribute are omitted, because some brokers allow few entries (ten on Amazon SQS).
// The Watermill message's UUID is also the message ID.
const (
	MetadataMessageID   = "outbox-message-id"   // consumers deduplicate on it
	MetadataProviderKey = "outbox-provider-key" // for brokers with idempotency keys
	MetadataType        = "outbox-type"
	MetadataTenant      = "outbox-tenant"
	MetadataOrderingKey = "outbox-ordering-key" // for the partition or the message group
)

// attributePrefix precedes the names of CloudEvents attributes. Watermill defines no prefix, so the
// transport uses the one for Kafka.
const attributePrefix = "ce_"

// DefaultConcurrency is the default for Config.Concurrency.
const DefaultConcurrency = 20

const maxConcurrency = 10000

// Config configures a [Transport]. Only Publisher is required.
type Config struct {
	// Publisher publishes the messages. The application owns it and closes it after the processor
	// has stopped.
	//
	// If an error from Publish wraps a policy.Failure, the transport uses that failure. A wrapper
	// around the publisher can therefore mark errors as permanent. Every other error is transient,
	// with category network and code publish.
	Publisher message.Publisher
	// Topic returns the Watermill topic for a message. Defaults to the message's topic.
	//
	// Some names are commands or reserved on the publisher's broker. The transport therefore
	// rejects these topics permanently, with the code bad_topic, before calling Publish: topics
	// that start with $ or _INBOX (NATS, MQTT), __ (Kafka) or amq. (RabbitMQ), and topics with
	// control characters. If the publisher derives another name from the topic, it must validate
	// that name itself.
	Topic func(d outbox.Delivery) string
	// Format encodes the message. Defaults to wire.Payload. The attributes of wire.CloudEvents
	// become metadata with the prefix ce_.
	Format wire.Format
	// Concurrency is the maximum number of concurrent Publish calls, from 1 to 10000, including
	// calls that outlive their attempt. Defaults to 20. Set it to the processor's Concurrency.
	Concurrency int
}

// Transport is an [outbox.Transport] that publishes through Watermill. It does not need to be
// closed.
type Transport struct {
	cfg    Config
	inside chan struct{} // holds one element for each running call of Publish
}

var _ outbox.Transport = (*Transport)(nil)

// New validates cfg and returns a transport. It makes no network calls. Any error wraps
// outbox.ErrInvalid.
func New(cfg Config) (*Transport, error) {
	if cfg.Topic == nil {
		cfg.Topic = func(d outbox.Delivery) string { return d.Topic }
	}
	if cfg.Format == nil {
		cfg.Format = wire.Payload
	}
	if cfg.Concurrency == 0 {
		cfg.Concurrency = DefaultConcurrency
	}
	var problems []string
	if v := reflect.ValueOf(cfg.Publisher); cfg.Publisher == nil ||
		v.Kind() == reflect.Pointer && v.IsNil() {
		problems = append(problems, "Publisher is nil")
	}
	if cfg.Concurrency < 1 || cfg.Concurrency > maxConcurrency {
		problems = append(
			problems,
			fmt.Sprintf("Concurrency is %d, must be 1 to %d", cfg.Concurrency, maxConcurrency),
		)
	}
	if len(problems) > 0 {
		return nil, fmt.Errorf("%w: watermill: %s", outbox.ErrInvalid, strings.Join(problems, "; "))
	}
	return &Transport{cfg: cfg, inside: make(chan struct{}, cfg.Concurrency)}, nil
}

// Send publishes the message. It waits until Publish returns or ctx is done, because many
// publishers ignore the message's context. If ctx is done first, the outcome is unknown: Publish
// continues in its goroutine and may still publish the message. Until it returns, it counts against
// Concurrency. The external ID is always empty because Watermill returns none.
func (t *Transport) Send(ctx context.Context, d outbox.Delivery) (_ string, err error) {
	defer handback.Begin(ctx).End(&err)
	if err := ctx.Err(); err != nil {
		return "", err
	}
	m, err := t.message(d)
	if err != nil {
		return "", err
	}
	m.SetContext(ctx)
	topic := t.cfg.Topic(d)
	if !allowed(topic) {
		return "", &policy.Failure{
			Category: policy.CategoryRejected, Code: "bad_topic", Unattempted: true,
		}
	}
	if err := handback.Enter(ctx, t.inside); err != nil {
		if err == ctx.Err() { // a wrapped context error would mean an unknown outcome
			return "", &policy.Failure{Category: policy.CategoryTimeout, Code: "busy"}
		}
		return "", err
	}
	done := make(chan error, 1)
	go t.publish(topic, m, done)
	select {
	case err := <-done:
		return "", failure(ctx, err)
	case <-ctx.Done():
		return "", failure(ctx, ctx.Err())
	}
}

// reservedPrefixes are the prefixes of topics that belong to the brokers.
var reservedPrefixes = []string{"$", "_INBOX", "__", "amq."}

// allowed reports whether topic is safe to use with every broker.
func allowed(topic string) bool {
	for _, prefix := range reservedPrefixes {
		if strings.HasPrefix(topic, prefix) {
			return false
		}
	}
	return !strings.ContainsFunc(topic, unicode.IsControl)
}

func (t *Transport) message(d outbox.Delivery) (*message.Message, error) {
	w, err := wire.Encode(t.cfg.Format, d)
	if err != nil {
		return nil, err
	}
	// The publisher may keep the body after the delivery ends.
	m := message.NewMessage(d.MessageID, slices.Clone(w.Body))
	maps.Copy(m.Metadata, w.Headers(d.Headers))
	for _, own := range []string{
		MetadataMessageID, MetadataProviderKey, MetadataType, MetadataTenant, MetadataOrderingKey,
	} {
		delete(m.Metadata, own) // a consumer may have passed on the metadata that it received
	}
	for name, value := range w.Attributes {
		m.Metadata[attributePrefix+name] = value
	}
	for _, entry := range []struct{ name, value, attribute string }{
		{MetadataMessageID, d.MessageID, "id"}, {MetadataProviderKey, d.ProviderKey, "id"},
		{MetadataType, d.Type, "type"}, {MetadataTenant, d.TenantID, "tenantid"},
		{MetadataOrderingKey, d.OrderingKey, "partitionkey"},
		{"content-type", w.ContentType, "datacontenttype"},
	} {
		if entry.value != "" && entry.value != w.Attributes[entry.attribute] {
			m.Metadata[entry.name] = entry.value
		}
	}
	return m, nil
}

// publish sends the error of Publish to done. It also reports a panic or a runtime.Goexit as a
// failure, because nothing else would notice it on this goroutine.
func (t *Transport) publish(topic string, m *message.Message, done chan<- error) {
	var err error = &policy.Failure{
		Category: policy.CategoryPanic, Code: "goexit", OutcomeUnknown: true,
	}
	defer func() {
		if v := recover(); v != nil {
			err = &policy.Failure{
				Category: policy.CategoryPanic, Code: fmt.Sprintf("%T", v), OutcomeUnknown: true,
			}
		}
		<-t.inside
		done <- err
	}()
	err = t.cfg.Publisher.Publish(topic, m)
}

// failure converts an error of Publish into a failure. It omits the text of the error, which may
// contain topics and other private data.
func failure(ctx context.Context, err error) error {
	f, said := policy.AsFailure(err)
	switch {
	case err == nil:
		return nil
	case said:
		f.OutcomeUnknown, f.Err = policy.FailureOf(err).OutcomeUnknown, nil
		return &f
	case ctx.Err() != nil:
		return &policy.Failure{
			Category: policy.CategoryTimeout, Code: "timeout", OutcomeUnknown: true, Err: ctx.Err(),
		}
	default:
		return &policy.Failure{
			Category: policy.CategoryNetwork, Code: "publish", OutcomeUnknown: true,
		}
	}
}
