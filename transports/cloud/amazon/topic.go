package amazon

import (
	"cmp"
	"context"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/aws/arn"
	"github.com/aws/aws-sdk-go-v2/service/sns"
	"github.com/aws/aws-sdk-go-v2/service/sns/types"
	"github.com/gorm-outbox/outbox/transports/wire"
)

// TopicConfig configures a [Transport] to Amazon SNS. Client and ARN are required.
type TopicConfig struct {
	// Client publishes the messages, using the application's credentials and endpoint. Requests go
	// to the ARN's region, because an SNS topic exists only there.
	Client *sns.Client
	// ARN is the Amazon Resource Name of the topic.
	ARN string
	// Format encodes the message. Defaults to wire.Payload. For CloudEvents use
	// wire.StructuredCloudEvents.
	Format wire.Format
}

// NewTopic returns a transport that publishes to an SNS topic. It makes no network calls. Any error
// wraps outbox.ErrInvalid.
func NewTopic(cfg TopicConfig) (*Transport, error) {
	var problems []string
	if cfg.Client == nil {
		problems = append(problems, "Client is nil")
	}
	if !arn.IsARN(cfg.ARN) {
		problems = append(problems, "ARN must be the ARN of a topic")
	}
	t, err := newTransport("amazon.NewTopic", cfg.ARN, cfg.Format, problems)
	if err != nil {
		return nil, err
	}
	t.call, t.maxBytes = cfg.call, 256<<10
	return t, nil
}

func (cfg TopicConfig) call(ctx context.Context, entries []entry) ([]reply, error) {
	in := &sns.PublishBatchInput{TopicArn: &cfg.ARN}
	for _, e := range entries {
		attributes := make(map[string]types.MessageAttributeValue, len(e.attributes))
		for name, value := range e.attributes {
			attributes[name] = types.MessageAttributeValue{
				DataType: aws.String("String"), StringValue: aws.String(value),
			}
		}
		in.PublishBatchRequestEntries = append(
			in.PublishBatchRequestEntries, types.PublishBatchRequestEntry{
				Id: aws.String(e.id), Message: aws.String(e.body), MessageAttributes: attributes,
				MessageGroupId: e.group, MessageDeduplicationId: e.key,
			},
		)
	}
	out, err := cfg.Client.PublishBatch(ctx, in, func(o *sns.Options) {
		o.Retryer = aws.NopRetryer{}
		o.HTTPClient = watched(o.HTTPClient)
		topic, _ := arn.Parse(cfg.ARN) // NewTopic has checked it
		o.Region = cmp.Or(topic.Region, o.Region)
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
