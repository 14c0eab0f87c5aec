package amqp_test

import (
	"encoding/json"
	"testing"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/transports/amqp"
	client "github.com/rabbitmq/amqp091-go"
	"github.com/stretchr/testify/require"
)

func TestDelivery(t *testing.T) {
	require.Equal(t, outbox.Delivery{
		Topic: "orders", MessageID: "id-1", Type: "placed.v1", TenantID: "shop",
		Payload: json.RawMessage(`{"order":7}`), Attempt: 1,
		Headers: map[string]string{amqp.HeaderTenant: "shop", "traceparent": "00-1-2-01"},
	}, amqp.Delivery(client.Delivery{
		RoutingKey: "orders.placed.v1", MessageId: "id-1", Type: "placed.v1",
		Body: []byte(`{"order":7}`), Headers: client.Table{
			amqp.HeaderTenant: "shop", "traceparent": "00-1-2-01", "x-count": int64(3),
		},
	}))
}

func TestDeliveryPrefersTheTopicInTheHeader(t *testing.T) {
	msg := client.Delivery{RoutingKey: "warehouse", Headers: client.Table{amqp.HeaderTopic: "orders"}}
	require.Equal(t, "orders", amqp.Delivery(msg).Topic)
}
