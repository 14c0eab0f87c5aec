package main

import (
	"context"
	"testing"

	"github.com/gorm-outbox/outbox"
	"github.com/stretchr/testify/require"
)

const sharedID = "7b1e4a52-3c0d-4f6e-9a18-5d2c8e7f0b34"

// A message ID that copies share does not name the one whose recipient has opted out.
func TestARedriveByASharedIDSkipsSuppressedCopies(t *testing.T) {
	each(t, func(r *rig) {
		m := outbox.Message{Topic: "hook", MessageID: sharedID}
		down, optedOut, stale := m, m, m
		down.IdempotencyKey, optedOut.IdempotencyKey, stale.IdempotencyKey = "a", "b", "c"
		stale.OrderingKey = "price"
		ids := r.enqueue(down, optedOut, stale)
		r.change(failed(), ids[0])
		r.change(dead("rejected", "suppressed", "unsubscribed"), ids[1])
		r.enqueue(outbox.Message{Topic: "hook", OrderingKey: "price", Replace: true, Payload: 2})
		r.deliver("hook")
		_, err := r.plugin.Redrive(
			r.db, outbox.RedriveOptions{Filter: outbox.Filter{MessageID: sharedID}})
		require.NoError(r, err)
		require.ElementsMatch(r, ids[:1], r.deliver("hook"))
	})
}

// deliver sends the due messages of a topic, and returns their record ids.
func (r *rig) deliver(topic string) (ids []int64) {
	r.Helper()
	send := func(_ context.Context, d outbox.Delivery) (string, error) {
		ids = append(ids, d.ID)
		return "", nil
	}
	p, err := r.plugin.NewProcessor(r.db, outbox.ProcessorConfig{
		Topics: map[string]outbox.TopicConfig{
			topic: {Transport: outbox.TransportFunc(send), Concurrency: 1},
		},
	})
	require.NoError(r, err)
	require.Zero(r, p.ProcessAll(r.Context()).Errors)
	return ids
}
