package amazon

import (
	"context"
	"encoding/base64"
	"net/url"
	"strconv"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/aws/aws-sdk-go-v2/service/sqs/types"
	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/transports/cloud/internal/message"
	"github.com/gorm-outbox/outbox/transports/wire"
)

// QueueConfig configures a [Transport] to Amazon SQS. Client and URL are required.
type QueueConfig struct {
	// Client sends the messages, with the application's credentials, region and endpoint.
	Client *sqs.Client
	// URL is the URL of the queue.
	URL string
	// Format encodes the message. Defaults to wire.Payload. For CloudEvents use
	// wire.StructuredCloudEvents.
	Format wire.Format
}

// NewQueue returns a transport that delivers to an SQS queue. It makes no network calls. Any error
// wraps outbox.ErrInvalid.
func NewQueue(cfg QueueConfig) (*Transport, error) {
	var problems []string
	if cfg.Client == nil {
		problems = append(problems, "Client is nil")
	}
	if u, err := url.Parse(cfg.URL); err != nil || u.Host == "" || u.Path == "" {
		problems = append(problems, "URL must be the URL of a queue")
	}
	t, err := newTransport("amazon.NewQueue", cfg.URL, cfg.Format, problems)
	if err != nil {
		return nil, err
	}
	t.call, t.maxBytes = cfg.call, 1<<20
	return t, nil
}

func (cfg QueueConfig) call(ctx context.Context, entries []entry) ([]reply, error) {
	in := &sqs.SendMessageBatchInput{QueueUrl: &cfg.URL}
	for _, e := range entries {
		attributes := make(map[string]types.MessageAttributeValue, len(e.attributes))
		for name, value := range e.attributes {
			attributes[name] = types.MessageAttributeValue{
				DataType: aws.String("String"), StringValue: aws.String(value),
			}
		}
		in.Entries = append(in.Entries, types.SendMessageBatchRequestEntry{
			Id: aws.String(e.id), MessageBody: aws.String(e.body), MessageAttributes: attributes,
			MessageGroupId: e.group, MessageDeduplicationId: e.key,
		})
	}
	out, err := cfg.Client.SendMessageBatch(ctx, in, func(o *sqs.Options) {
		o.Retryer = aws.NopRetryer{}
		o.HTTPClient = watched(o.HTTPClient)
	})
	if err != nil {
		return nil, err
	}
	replies := make([]reply, 0, len(entries))
	for _, r := range out.Successful {
		replies = append(replies, reply{id: r.Id, messageID: r.MessageId})
	}
	for _, r := range out.Failed {
		replies = append(replies, reply{
			id: r.Id, code: aws.String(text(r.Code)), senderFault: r.SenderFault,
		})
	}
	return replies, nil
}

// Delivery returns a message that a [Transport] sent, as an outbox.Delivery for a consumer, with
// the payload that [wire.Restore] returns. Receive messages with the MessageAttributeNames and
// MessageSystemAttributeNames "All". A queue subscribed to an SNS topic needs raw message delivery.
func Delivery(msg types.Message) outbox.Delivery {
	attributes := make(map[string]string, len(msg.MessageAttributes))
	for name, value := range msg.MessageAttributes {
		attributes[name] = text(value.StringValue)
	}
	body := []byte(text(msg.Body))
	if attributes[wire.HeaderBytes] != "" {
		if data, err := base64.StdEncoding.AppendDecode(nil, body); err == nil {
			body = data
		} else {
			delete(attributes, wire.HeaderBytes) // or the text would pass for the data
		}
	}
	d := message.Delivery(body, attributes)
	system := func(name types.MessageSystemAttributeName) string {
		return msg.Attributes[string(name)]
	}
	d.OrderingKey = system(types.MessageSystemAttributeNameMessageGroupId)
	d.ProviderKey = system(types.MessageSystemAttributeNameMessageDeduplicationId)
	received := system(types.MessageSystemAttributeNameApproximateReceiveCount)
	if n, err := strconv.Atoi(received); err == nil {
		d.Attempt = n
	}
	sent := system(types.MessageSystemAttributeNameSentTimestamp)
	if ms, err := strconv.ParseInt(sent, 10, 64); err == nil {
		d.EnqueuedAt = time.UnixMilli(ms)
	}
	return d
}
