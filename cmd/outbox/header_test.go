package main

import (
	"testing"

	"github.com/gorm-outbox/outbox"
	"github.com/stretchr/testify/require"
)

func TestAHeaderSelectsAPersonsMessages(t *testing.T) {
	each(t, func(r *rig) {
		about := func(subject, recipient string) outbox.Message {
			return outbox.Message{Topic: "email", Recipient: recipient, Headers: map[string]string{"subject": subject}}
		}
		r.enqueue(about("x=77", "old@example.test"), about("x=77", "new@example.test"), about("x", "bo@example.test"))
		for _, empty := range []string{"", "subject", "subject=", "=77"} {
			require.Contains(r, r.exits(exitUsage, "list", "--header", empty).stderr, "--header")
		}
		listed := r.ok("list", "--header", "subject=x=77", "--reveal", "--json")
		require.Contains(r, listed, "old@example.test")
		require.NotContains(r, listed, "bo@example.test")
		require.Contains(r, r.ok("list", "--topic", "email", "--reveal", "--json"), "bo@example.test")

		require.Contains(r, r.ok("redact", "--header", "subject=x=77"), "2 messages redacted")
		require.Contains(r, r.ok("cancel", "--header", "subject=x"), "1 ")
		require.Equal(r, map[string]int{"cancelled": 3}, r.statuses())
		require.Contains(r, r.ok("purge", "--header", "subject=x"), "1 record purged")
		require.NotContains(r, r.ok("operations", "--json"), "x=77")
	})
}

func TestAPaddedHeaderIsRefused(t *testing.T) {
	each(t, func(r *rig) {
		r.enqueue(outbox.Message{Topic: "email", Headers: map[string]string{"subject": "Ana 77"}})
		for _, header := range []string{
			"subject=Ana 77\r", "subject=\ufeffAna 77", "subject= Ana 77", "subject=Ana 77\u00a0",
			"subject=Ana 77\x1a", "subject =Ana 77", "\u200esubject=Ana 77", "subject=\r",
		} {
			for _, command := range []string{"redact", "purge", "cancel", "redrive", "send-again", "list", "failures"} {
				got := r.exits(exitUsage, command, "--header", header)
				require.Contains(r, got.stderr, "--header has a space or an invisible character")
				require.NotContains(r, got.stderr, "Ana")
			}
		}
		require.Contains(r, r.ok("redact", "--header", "subject=Ana 77"), "1 message redacted")
	})
}

func TestAnErasureRefusesAPaddedValueThatWouldMatchNothing(t *testing.T) {
	each(t, func(r *rig) {
		r.enqueue(
			outbox.Message{Topic: "email", TenantID: "acme", Recipient: "77", OrderingKey: "customer:77"},
			outbox.Message{Topic: "email", Recipient: "ana@example.com"},
		)
		for _, args := range [][]string{
			{"redact", "--ordering-key", "customer:77\r"},
			{"redact", "--recipient", "77\r"},
			{"purge", "--recipient", "\ufeff77"},
			{"redact", "--tenant", "\ufeffacme", "--recipient", "77"},
			{"purge", "--topic", "email ", "--recipient", "77"},
		} {
			got := r.exits(exitUsage, args...)
			require.Contains(r, got.stderr, args[1]+" has a space or an invisible character")
			require.NotContains(r, got.stderr, "77")
		}
		require.Contains(r, r.ok("redact", "--recipient", "\ufeffana@example.com\r"), "1 message redacted")
	})
}
