package kafka

import (
	"slices"
	"strings"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/gorm-outbox/outbox/transports/wire"
	"github.com/twmb/franz-go/pkg/kgo"
)

// block is the memory for the records of one call. Allocating each of their parts takes as long as
// producing them. A slice that outgrows its array leaves the earlier records in the old one.
type block struct {
	records []kgo.Record
	headers []kgo.RecordHeader
	values  []byte
}

// newBlock returns a block with room for n usual records.
func newBlock(n int) *block {
	return &block{
		make([]kgo.Record, 0, n), make([]kgo.RecordHeader, 0, 6*n), make([]byte, 0, 160*n),
	}
}

func (b *block) addHeader(name, value string) {
	begin := len(b.values)
	b.values = append(b.values, value...)
	b.headers = append(b.headers, kgo.RecordHeader{Key: name, Value: slices.Clip(b.values[begin:])})
}

func (t *Transport) record(d *outbox.Delivery, b *block) (*kgo.Record, error) {
	w, err := wire.Encode(t.cfg.Format, *d)
	if err != nil {
		return nil, err
	}
	topic := t.cfg.Topic(*d)
	if strings.HasPrefix(topic, internalPrefix) {
		return nil, &policy.Failure{
			Category: policy.CategoryRejected, Code: "bad_topic", Unattempted: true,
		}
	}
	if !topicName(topic) {
		return nil, operators("INVALID_TOPIC_EXCEPTION") // the code that the broker would return
	}
	b.records = append(b.records, kgo.Record{
		Topic: topic, Key: t.cfg.Key(*d), Value: w.Body, Headers: b.headersOf(d, w),
	})
	return &b.records[len(b.records)-1], nil
}

// headersOf returns the headers of a record, sorted so that every attempt sends the same bytes.
func (b *block) headersOf(d *outbox.Delivery, w wire.Wire) []kgo.RecordHeader {
	begin := len(b.headers)
	for _, own := range [...][2]string{
		{"content-type", w.ContentType}, {HeaderMessageID, d.MessageID}, {HeaderTenant, d.TenantID},
		{HeaderTopic, d.Topic}, {HeaderType, d.Type},
	} {
		if own[1] != "" {
			b.addHeader(own[0], own[1])
		}
	}
	for name, value := range w.Attributes {
		b.addHeader(attributePrefix+name, value)
	}
	set := b.headers[begin:] // these take precedence over the message's
	for name, value := range w.Headers(d.Headers) {
		if name == HeaderTenant || name == HeaderType {
			continue // a consumer may have passed on the headers that it received
		}
		if !slices.ContainsFunc(set, func(h kgo.RecordHeader) bool { return h.Key == name }) {
			b.addHeader(name, value)
		}
	}
	headers := slices.Clip(b.headers[begin:]) // hooks of the client may append to them
	slices.SortFunc(headers, byKey)
	return headers
}

func byKey(a, b kgo.RecordHeader) int { return strings.Compare(a.Key, b.Key) }

// internalPrefix is the prefix of Kafka's internal topics.
const internalPrefix = "__"

// maxTopic is Kafka's limit for the length of a topic name, in bytes.
const maxTopic = 249

// topicName reports whether name is a valid topic name in Kafka.
func topicName(name string) bool {
	legal := func(r rune) bool {
		return r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9' ||
			strings.ContainsRune("._-", r)
	}
	return name != "" && name != "." && name != ".." && len(name) <= maxTopic &&
		strings.IndexFunc(name, func(r rune) bool { return !legal(r) }) < 0
}
