package upgrade

import (
	"context"
	"sync"
	"testing"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

// Since release 0.3, the dumps also have what fan-out, Replace, chosen IDs, binary payloads, keyed
// batches and dead-letter functions store. These messages have their own tenant and topics.
const featureTenant = "features"

var (
	dumpPlugin = outbox.Plugin{Route: toEndpoints}
	avro       = outbox.Bytes{ContentType: "application/avro", Data: []byte{0, 0xff}}

	routed = outbox.Message{
		TenantID: featureTenant, Type: "routed", OrderingKey: "customer:7",
		MessageID: "8a59f4f5-d4a5-4f9f-8351-000000000001",
	}
	chosen = outbox.Message{
		TenantID: featureTenant, Topic: "events", Type: "chosen",
		MessageID: "8a59f4f5-d4a5-4f9f-8351-000000000002",
	}
)

func toEndpoints(_ *gorm.DB, m outbox.Message) ([]outbox.Message, error) {
	if m.Type != routed.Type {
		return []outbox.Message{m}, nil
	}
	a, b := m, m
	a.Topic, a.Recipient = "events", "https://a.invalid"
	b.Topic, b.Recipient = "events", "https://b.invalid"
	return []outbox.Message{a, b}, nil
}

func featureMessage(topic, kind string) outbox.Message {
	return outbox.Message{TenantID: featureTenant, Topic: topic, Type: kind}
}

func price(key string, cents int) outbox.Message {
	m := featureMessage("events", "price")
	m.OrderingKey, m.Replace, m.IdempotencyKey, m.Payload = "product:1", true, key, cents
	return m
}

// lostResponse keeps the start of the key that the provider saw as the message's error code.
func lostResponse(key string) error {
	return &policy.Failure{Category: policy.CategoryNetwork, Code: key[:32], OutcomeUnknown: true}
}

func writeFeatures(t *testing.T, db *gorm.DB) {
	process := func(topics map[string]outbox.TopicConfig) {
		p, err := outbox.NewProcessor(db, outbox.ProcessorConfig{Owner: "worker", Topics: topics})
		require.NoError(t, err)
		require.Zero(t, p.ProcessOnce(t.Context()).Errors)
	}
	lose := outbox.TransportFunc(func(_ context.Context, d outbox.Delivery) (string, error) {
		return "", lostResponse(d.ProviderKey)
	})
	loseCall, err := outbox.Batch(outbox.BatchConfig{Size: 3, Keyed: true},
		func(_ context.Context, ds []outbox.Delivery) ([]outbox.BatchResult, error) {
			return nil, lostResponse(outbox.BatchKey(ds))
		})
	require.NoError(t, err)
	reject := outbox.TransportFunc(func(context.Context, outbox.Delivery) (string, error) {
		return "", &policy.Failure{Category: policy.CategoryNumber, Code: "no_such_user"}
	})

	call := featureMessage("calls", "in the call")
	rig.Enqueue(t, db, routed, chosen, call, call, call, featureMessage("invoices", "handled"))
	process(map[string]outbox.TopicConfig{
		"events": {Transport: lose}, "calls": {Transport: loseCall},
		"invoices": {Transport: reject, DeadLetter: func(*gorm.DB, outbox.Record) error { return nil }},
	})
	rig.Enqueue(t, db, featureMessage("invoices", "unhandled"))
	process(map[string]outbox.TopicConfig{"invoices": {Transport: reject}})

	binary := featureMessage("events", "binary")
	binary.Payload = avro
	for _, m := range []outbox.Message{binary, price("", 100), price("v2", 200), price("v3", 300)} {
		rig.Enqueue(t, db, m)
	}
}

// checkFeatures checks that this release finishes what writeFeatures has begun.
func checkFeatures(t *testing.T, db *gorm.DB) {
	require.Equal(t, 3, rig.Scalar[int](t, db, "SELECT count(batch_ids) FROM outbox"))
	firstKey := map[int64]string{}
	for _, r := range rig.Records(t, db) {
		if r.UnknownSince != nil {
			firstKey[r.ID] = *r.LastErrorCode
		}
	}
	for _, repeated := range rig.Enqueue(t, db, routed, chosen, price("v2", 200)) {
		require.False(t, repeated.New, "the stored keys still hold")
	}
	// A dead-letter function is forgotten if no processor has had it for a week.
	rig.Exec(t, db, "UPDATE outbox_handlers SET seen_at = '2099-01-01 00:00:00'")

	events, calls, dead := deliverFeatures(t, db)
	require.Equal(t, []string{"unhandled"}, dead)
	require.Len(t, calls, 1)
	require.Len(t, calls[0], 3)
	require.Equal(t, firstKey[calls[0][0].ID], outbox.BatchKey(calls[0])[:32])
	require.ElementsMatch(t, []string{"routed", "routed", "chosen", "binary", "price"}, events.Types())
	for _, d := range events.Deliveries() {
		switch d.Type {
		case "routed", "chosen":
			ids := map[string]string{"routed": routed.MessageID, "chosen": chosen.MessageID}
			require.Equal(t, ids[d.Type], d.MessageID)
			require.Equal(t, firstKey[d.ID], d.ProviderKey[:32])
		case "binary":
			got, err := outbox.Decode[outbox.Bytes](d)
			require.NoError(t, err)
			require.Equal(t, avro, got)
		case "price":
			require.JSONEq(t, "300", string(d.Payload))
		}
	}
}

// deliverFeatures returns the messages, the keyed calls and the dead letters that are left. Its
// claims are too small for the stored call, which must be repeated whole all the same.
func deliverFeatures(
	t *testing.T, db *gorm.DB,
) (events *rig.Mailbox, calls [][]outbox.Delivery, dead []string) {
	var mu sync.Mutex
	batches, err := outbox.Batch(outbox.BatchConfig{Size: 3, Keyed: true},
		func(_ context.Context, ds []outbox.Delivery) ([]outbox.BatchResult, error) {
			mu.Lock()
			defer mu.Unlock()
			calls = append(calls, ds)
			return make([]outbox.BatchResult, len(ds)), nil
		})
	require.NoError(t, err)
	events = &rig.Mailbox{}
	processor, err := outbox.NewProcessor(db, outbox.ProcessorConfig{
		BatchSize: 2,
		Topics: map[string]outbox.TopicConfig{
			"events": {Transport: events}, "calls": {Transport: batches},
			"invoices": {Transport: events, DeadLetter: func(_ *gorm.DB, r outbox.Record) error {
				dead = append(dead, r.Type)
				return nil
			}},
		},
	})
	require.NoError(t, err)
	require.Zero(t, processor.ProcessAll(t.Context()).Errors)
	return events, calls, dead
}
