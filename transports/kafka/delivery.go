package kafka

import (
	"cmp"

	"github.com/gorm-outbox/outbox"
	"github.com/twmb/franz-go/pkg/kgo"
)

// Delivery returns a record of a [Transport] as its receiver needs it, with the payload as it was
// sent. The OrderingKey is its key. If an earlier release sent it without [HeaderTopic], the Topic
// is that of the record.
func Delivery(record *kgo.Record) outbox.Delivery {
	headers := make(map[string]string, len(record.Headers))
	for _, h := range record.Headers {
		headers[h.Key] = string(h.Value)
	}
	return outbox.Delivery{
		Topic:     cmp.Or(headers[HeaderTopic], record.Topic),
		MessageID: headers[HeaderMessageID], Type: headers[HeaderType],
		TenantID: headers[HeaderTenant], OrderingKey: string(record.Key), Payload: record.Value,
		Headers: headers, Attempt: 1, EnqueuedAt: record.Timestamp,
	}
}
