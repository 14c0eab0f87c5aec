package kafka_test

import (
	"strconv"
	"testing"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/transports/internal/benchtest"
	"github.com/gorm-outbox/outbox/transports/kafka"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
)

// BenchmarkBatch compares batches of the transport with those of a program that uses only the
// client.
func BenchmarkBatch(b *testing.B) {
	const size = 1000
	ds := make([]outbox.Delivery, size)
	for i := range ds {
		ds[i] = order
		ds[i].MessageID = strconv.Itoa(i)
	}
	client := connect(b, startCluster(b).ListenAddrs()[0])
	transport := newTransport(b, kafka.Config{Client: client})
	benchtest.Compare(b, func() {
		_, err := transport.SendBatch(b.Context(), ds)
		require.NoError(b, err)
	}, func() {
		records := make([]*kgo.Record, size)
		for i, d := range ds {
			headers := append(make([]kgo.RecordHeader, 0, 5), // those of the transport
				kgo.RecordHeader{Key: "content-type", Value: []byte("application/json")},
				kgo.RecordHeader{Key: kafka.HeaderMessageID, Value: []byte(d.MessageID)},
				kgo.RecordHeader{Key: kafka.HeaderTenant, Value: []byte(d.TenantID)},
				kgo.RecordHeader{Key: kafka.HeaderType, Value: []byte(d.Type)},
			)
			for name, value := range d.Headers {
				headers = append(headers, kgo.RecordHeader{Key: name, Value: []byte(value)})
			}
			records[i] = &kgo.Record{
				Topic: d.Topic, Key: []byte(d.TenantID), Value: d.Payload, Headers: headers,
			}
		}
		require.NoError(b, client.ProduceSync(b.Context(), records...).FirstErr())
	})
}
