// Package google delivers messages to Google Pub/Sub:
//
//	topic, err := google.New(google.Config{Client: client, Topic: "projects/shop/topics/orders"})
//
// Pub/Sub accepts many messages in one request:
//
//	transport, err := outbox.Batch(outbox.BatchConfig{Size: google.BatchSize}, topic.SendBatch)
//
// A message's ordering key becomes its Pub/Sub ordering key, so subscriptions with message ordering
// preserve its order. Pub/Sub has no idempotency keys for publishers: consumers detect duplicates
// by the attribute outbox-message-id.
//
// The package calls Pub/Sub once per attempt, because the outbox does the retrying. A header whose
// name starts with goog is rejected with the code bad_header, because Pub/Sub reserves it.
package google

import (
	"context"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"cloud.google.com/go/pubsub/v2"
	"cloud.google.com/go/pubsub/v2/apiv1/pubsubpb"
	"github.com/googleapis/gax-go/v2"
	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/gorm-outbox/outbox/transports/cloud/internal/message"
	"github.com/gorm-outbox/outbox/transports/wire"
)

// BatchSize is the maximum number of messages that Pub/Sub accepts in one call.
const BatchSize = pubsub.MaxPublishRequestCount

// Config configures a [Transport]. Client and Topic are required.
type Config struct {
	// Client publishes the messages. The application opens it with its credentials and closes it.
	Client *pubsub.Client
	// Topic is the full name of the topic: projects/PROJECT/topics/TOPIC.
	Topic string
	// Format encodes the message. Defaults to wire.Payload. For CloudEvents use
	// wire.StructuredCloudEvents.
	Format wire.Format
}

// Transport is an [outbox.Transport] that publishes to Pub/Sub. It does not need to be closed.
type Transport struct{ cfg Config }

var _ outbox.Transport = (*Transport)(nil)

var topicName = regexp.MustCompile(`^projects/[^/\s]+/topics/[^/\s]+$`)

// New validates cfg and returns a transport. It makes no network calls. Any error wraps
// outbox.ErrInvalid.
func New(cfg Config) (*Transport, error) {
	var problems []string
	if cfg.Client == nil {
		problems = append(problems, "Client is nil")
	}
	if !topicName.MatchString(cfg.Topic) {
		problems = append(problems, "Topic must be projects/PROJECT/topics/TOPIC")
	}
	if len(problems) > 0 {
		return nil, fmt.Errorf("%w: google: %s", outbox.ErrInvalid, strings.Join(problems, "; "))
	}
	var err error
	if cfg.Format, err = message.FormatOf(cfg.Format); err != nil {
		return nil, fmt.Errorf("google: %w", err)
	}
	return &Transport{cfg: cfg}, nil
}

// Send publishes one message. The external ID is the message ID that Pub/Sub assigns.
func (t *Transport) Send(ctx context.Context, d outbox.Delivery) (string, error) {
	results, err := t.SendBatch(ctx, []outbox.Delivery{d})
	if err != nil {
		return "", err
	}
	return results[0].ExternalID, results[0].Err
}

// SendBatch publishes up to [BatchSize] messages, with one request per ordering key and one for
// messages without a key. Pub/Sub accepts or rejects each request as a whole. Pass SendBatch to
// [outbox.Batch], which splits a batch that Pub/Sub rejects, such as one larger than 10 MB.
func (t *Transport) SendBatch(
	ctx context.Context, ds []outbox.Delivery,
) ([]outbox.BatchResult, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	results := make([]outbox.BatchResult, len(ds))
	messages := make([]*pubsubpb.PubsubMessage, len(ds))
	byKey := map[string][]int{}
	for i, d := range ds {
		body, attributes, err := message.Encode(t.cfg.Format, d, attributeName)
		if err != nil {
			results[i].Err = err
			continue
		}
		byKey[d.OrderingKey] = append(byKey[d.OrderingKey], i)
		messages[i] = &pubsubpb.PubsubMessage{
			Data: body, Attributes: attributes, OrderingKey: d.OrderingKey,
		}
	}
	return message.Send(ctx, slices.Collect(maps.Values(byKey)), results, func(part []int) error {
		request := &pubsubpb.PublishRequest{Topic: t.cfg.Topic}
		for _, i := range part {
			request.Messages = append(request.Messages, messages[i])
		}
		response, err := t.cfg.Client.TopicAdminClient.Publish(ctx, request, gax.WithRetry(nil))
		if err != nil {
			return failure(ctx, err)
		}
		if len(response.MessageIds) != len(part) {
			return &policy.Failure{
				Category: policy.CategoryNetwork, Code: "wrong_number_of_ids", OutcomeUnknown: true,
			}
		}
		for n, i := range part {
			results[i].ExternalID = response.MessageIds[n]
		}
		return nil
	})
}

// attributeName reports whether a message may have an attribute with this name.
func attributeName(name string) bool {
	return name != "" && !strings.HasPrefix(strings.ToLower(name), "goog")
}

// Delivery returns a message that a [Transport] sent, as an outbox.Delivery for a consumer, with
// the payload that [wire.Restore] returns.
func Delivery(msg *pubsub.Message) outbox.Delivery {
	d := message.Delivery(msg.Data, msg.Attributes)
	d.OrderingKey, d.EnqueuedAt = msg.OrderingKey, msg.PublishTime
	if msg.DeliveryAttempt != nil {
		d.Attempt = *msg.DeliveryAttempt
	}
	return d
}
