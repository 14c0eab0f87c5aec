package kafka_test

import (
	"encoding/json"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/transports/kafka"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
)

func TestDelivery(t *testing.T) {
	at := time.Date(2026, 11, 30, 12, 0, 0, 0, time.UTC)
	headers := map[string]string{
		kafka.HeaderMessageID: "id-1", kafka.HeaderType: "placed", kafka.HeaderTenant: "shop",
		"traceparent": "00-1-2-01",
	}
	record := &kgo.Record{
		Topic: "orders", Key: []byte("customer-7"), Value: []byte(`{"order":7}`), Timestamp: at,
	}
	for name, value := range headers {
		record.Headers = append(record.Headers, kgo.RecordHeader{Key: name, Value: []byte(value)})
	}
	require.Equal(t, outbox.Delivery{
		Topic: "orders", MessageID: "id-1", Type: "placed", TenantID: "shop",
		OrderingKey: "customer-7", Payload: json.RawMessage(`{"order":7}`), Headers: headers,
		Attempt: 1, EnqueuedAt: at,
	}, kafka.Delivery(record))
}

func TestDeliveryPrefersTheTopicInTheHeader(t *testing.T) {
	record := &kgo.Record{Topic: "prod.orders", Headers: []kgo.RecordHeader{{Key: kafka.HeaderTopic, Value: []byte("orders")}}}
	require.Equal(t, "orders", kafka.Delivery(record).Topic)
}
