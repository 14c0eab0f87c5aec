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

func TestCancelByKeyIncludesRoutedCopies(t *testing.T) {
	each(t, func(r *rig) {
		r.enqueue(
			outbox.Message{Topic: "email", IdempotencyKey: "reminder"},
			outbox.Message{Topic: "sms", IdempotencyKey: "reminder#0971480afc7cb06b"},
		)
		r.ok("cancel", "--key", "reminder")
		require.Equal(r, map[string]int{"cancelled": 2}, r.statuses())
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

func TestCommandsSelectByMessageID(t *testing.T) {
	each(t, func(r *rig) {
		ids := r.enqueue(outbox.Message{Topic: "email", MessageID: sharedID}, mails(1)[0])
		for _, step := range []struct {
			before  values
			command string
			want    string
		}{
			{failed(), "failures", "timeout"},
			{failed(), "redrive", "1 record redriven"},
			{values{"status": "pending", "dead_at": nil}, "cancel", "1 record cancelled"},
			{values{"status": "sent", "sent_at": longAgo, "cancelled_at": nil}, "send-again", "1 message copied"},
		} {
			r.change(step.before, ids...)
			require.Contains(r, r.ok(step.command, "--message-id", sharedID), step.want)
		}
		require.Len(r, decode[[]any](r.T, r.ok("list", "--message-id", sharedID, "--json")), 1)
		r.exits(exitUsage, "list", "--message-id", "4711")
	})
}

func TestReviseOfASentMessageNamesSendAgain(t *testing.T) {
	each(t, func(r *rig) {
		r.change(sent(), r.enqueue(mails(1)...)...)
		got := r.exits(exitNothing, "revise", "--id", "1", "--recipient", "ana@example.com")
		require.Contains(r, got.stderr, "outbox send-again --id 1 --recipient")
	})
}

// misdirect sends a message to jon@ as record 1, and enqueues its copy for john@ as record 2.
func (r *rig) misdirect() {
	r.change(sent(), r.enqueue(outbox.Message{Topic: "email", Recipient: "jon@example.com", IdempotencyKey: "order:48213"})...)
	r.ok("send-again", "--id", "1", "--recipient", "john@example.com")
}

func TestAnErasureListsTheCopyThatItSpares(t *testing.T) {
	for _, command := range []string{"redact", "purge"} {
		each(t, func(r *rig) {
			r.misdirect()
			require.Contains(r, r.exits(0, command, "--recipient", "jon@example.com", "--dry-run").stderr, "--id 2")
			got := r.exits(4, command, "--recipient", "jon@example.com", "--json")
			require.Contains(r, got.stderr, "are spared")
			result := decode[map[string]any](r.T, got.stdout)
			require.Equal(r, []any{2.0}, result["spared"])
			require.Equal(r, map[string]any{"sending": 0.0, "pending": 0.0, "ended": 0.0}, result["remaining"])
			require.Equal(r, []int64{2}, r.deliver("email"))
		})
	}
}

func TestASearchAndAnErasureMentionTheCopy(t *testing.T) {
	each(t, func(r *rig) {
		r.misdirect()
		require.Contains(r, r.exits(0, "search", "48213").stderr, "outbox explain 2")
		require.Contains(r, r.exits(0, "redact", "--id", "1").stderr, "other addresses, linked by send-again: 1")
	})
}

func TestACorrectionMustKeepTheKindOfTheRecipient(t *testing.T) {
	each(t, func(r *rig) {
		m := outbox.Message{Topic: "sms", Recipient: "+14155550199"}
		r.change(sent(), r.enqueue(m, m)[1])
		for command, id := range map[string]string{"revise": "1", "send-again": "2"} {
			require.Contains(r, r.exits(exitUsage, command, "--id", id, "--recipient", "4155550100").stderr, "country code")
			r.ok(command, "--id", id, "--recipient", "+14155550100")
		}
	})
}
