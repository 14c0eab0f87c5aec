package kafka_test

import (
	"context"
	"encoding/json"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/transports/kafka"
	"github.com/gorm-outbox/outbox/transports/wire"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
)

func TestWhatIsOnTheWire(t *testing.T) {
	addr := startCluster(t).ListenAddrs()[0]
	binary, err := wire.CloudEvents("https://shop.example")
	require.NoError(t, err)
	transport := newTransport(t, kafka.Config{Client: connect(t, addr), Format: binary})
	id, err := transport.Send(context.Background(), order)
	require.NoError(t, err)
	require.Regexp(t, `^[0-2]:0$`, id)

	r := consume(t, addr, 1)[0]
	require.Equal(t, "shop", string(r.Key), "the tenant is the key")
	require.JSONEq(t, `{"note":"for Ana only"}`, string(r.Value))
	headers := map[string]string{}
	for _, h := range r.Headers {
		headers[h.Key] = string(h.Value)
	}
	require.Equal(t, map[string]string{
		"outbox-topic":      "orders",
		"outbox-message-id": order.MessageID, "outbox-type": order.Type, "outbox-tenant": "shop",
		"content-type": "application/json", "traceparent": "00-1-2-01",
		"ce_id": order.MessageID, "ce_type": order.Type, "ce_source": "https://shop.example", "ce_specversion": "1.0",
		"ce_time": "2026-11-30T12:00:00Z", "ce_tenantid": "shop",
	}, headers)
}

func TestTheOrderingKeyIsTheKey(t *testing.T) {
	addr := startCluster(t).ListenAddrs()[0]
	transport := newTransport(t, kafka.Config{Client: connect(t, addr)})
	d := order
	d.OrderingKey = "order:7"
	_, err := transport.Send(context.Background(), d)
	require.NoError(t, err)
	require.Equal(t, "order:7", string(consume(t, addr, 1)[0].Key))
}

func TestKeyAndTopicAreTheApps(t *testing.T) {
	addr := startCluster(t).ListenAddrs()[0]
	transport := newTransport(t, kafka.Config{
		Client: connect(t, addr), Format: wire.Envelope,
		Topic: func(outbox.Delivery) string { return "orders" },
		Key:   func(d outbox.Delivery) []byte { return []byte(d.Recipient) },
	})
	for range 3 {
		d := order
		d.Topic, d.TenantID = "other", ""
		_, err := transport.Send(context.Background(), d)
		require.NoError(t, err)
	}
	records := consume(t, addr, 3)
	for _, r := range records {
		require.Equal(t, order.Recipient, string(r.Key))
		require.Equal(t, records[0].Partition, r.Partition)
		require.Equal(t, records[0].Headers, r.Headers, "a repeat has the same bytes")
		require.Equal(t, records[0].Value, r.Value)
	}
}

// consume reads n records of the topic orders.
func consume(t *testing.T, addr string, n int) []*kgo.Record {
	t.Helper()
	client := connect(t, addr, kgo.ConsumeTopics("orders"), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	var records []*kgo.Record
	for len(records) < n {
		fetched := client.PollFetches(context.Background())
		require.NoError(t, fetched.Err())
		records = append(records, fetched.Records()...)
	}
	return records
}

func TestSendDoesNotLinger(t *testing.T) {
	client := connect(t, startCluster(t).ListenAddrs()[0], kgo.ProducerLinger(time.Minute))
	client.Produce(context.Background(), &kgo.Record{Topic: "orders"}, nil) // it learns the partitions
	require.NoError(t, client.Flush(context.Background()))
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	_, err := newTransport(t, kafka.Config{Client: client}).Send(ctx, order)
	require.NoError(t, err)
}

func TestBytes(t *testing.T) {
	for _, data := range [][]byte{{0, 0xff, 1}, {}} {
		addr := startCluster(t).ListenAddrs()[0]
		d := order
		d.Payload, _ = json.Marshal(outbox.Bytes{ContentType: "application/avro", Data: data})
		_, err := newTransport(t, kafka.Config{Client: connect(t, addr)}).Send(t.Context(), d)
		require.NoError(t, err)
		r := consume(t, addr, 1)[0]
		require.Equal(t, data, r.Value, "empty data is no tombstone")
		got := kafka.Delivery(r)
		require.Equal(t, "application/avro", got.Headers["content-type"])
		require.Equal(t, d.Payload, got.Payload)
	}
}

func TestATombstoneNeedsAFormatWithoutABody(t *testing.T) {
	published := func(format wire.Format) *kgo.Record {
		addr := startCluster(t).ListenAddrs()[0]
		d := order
		d.Payload = nil
		_, err := newTransport(t, kafka.Config{Client: connect(t, addr), Format: format}).Send(t.Context(), d)
		require.NoError(t, err)
		return consume(t, addr, 1)[0]
	}
	require.Equal(t, "null", string(published(nil).Value))
	noBody := wire.FormatFunc(func(outbox.Delivery) (wire.Wire, error) { return wire.Wire{}, nil })
	require.Nil(t, published(noBody).Value)
}

func TestAConsumerSeesTheTimeOfPublishing(t *testing.T) {
	addr := startCluster(t).ListenAddrs()[0]
	before := time.Now().Truncate(time.Second)
	_, err := newTransport(t, kafka.Config{Client: connect(t, addr)}).Send(t.Context(), order)
	require.NoError(t, err)
	require.WithinRange(t, kafka.Delivery(consume(t, addr, 1)[0]).EnqueuedAt, before, time.Now())
}
