package main

import (
	"fmt"
	"slices"
	"testing"

	"github.com/gorm-outbox/outbox"
	"github.com/stretchr/testify/require"
)

func TestSearch(t *testing.T) {
	each(t, func(r *rig) {
		ids := r.enqueue(
			outbox.Message{Topic: "email", TenantID: "acme", IdempotencyKey: "order:48213:\x1b[2J"},
			outbox.Message{Topic: "sms", Recipient: "+15550100", Payload: "Order #48213 SECRET"},
			outbox.Message{Topic: "email", IdempotencyKey: "order:148213"},
		)
		r.change(values{"external_id": "wamid.SECRET"}, ids[1])
		text := r.ok("search", "48213")
		require.Regexp(r, fmt.Sprintf(`\n%d +idempotency_key +order:48213:\\x1b\[2J +acme +email`, ids[0]), text)
		require.NotContains(r, text, "sms")

		printed := r.ok("search", "48213", "--payloads", "--limit", "1", "--json")
		require.NotContains(r, printed, "SECRET")
		first := decode[searchResult](r.T, printed)
		require.Equal(r, map[int64][]string{ids[1]: {"payload"}}, first.Matches)
		require.EqualValues(r, 2, first.Total)
		rest := decode[searchResult](r.T, r.ok("search", "48213", "--payloads", "--after", fmt.Sprint(first.Next), "--json"))
		require.Equal(r, map[int64][]string{ids[0]: {"idempotency_key"}}, rest.Matches)
		require.Zero(r, rest.Next)

		require.NotContains(r, r.ok("search", "48213", "--payloads", "--topic", "sms"), "acme")
		require.Contains(r, r.exits(exitOK, "search", "+1 555 0100").stderr, "add --payloads or --recipients")
		require.Contains(r, r.ok("search", "+1 555 0100", "--recipients"), "recipient")
		r.exits(exitUsage, "search")
		r.exits(exitUsage, "search", " ")
		r.exits(exitUsage, "search", "order", "48213")
	})
}

func TestNotesNameTheTenantWithMostOfACause(t *testing.T) {
	each(t, func(r *rig) {
		of := func(tenant string, n int) []int64 {
			return r.enqueue(slices.Repeat([]outbox.Message{{Topic: "webhook", TenantID: tenant}}, n)...)
		}
		r.change(retrying(), slices.Concat(of("globex", 11), of("acme", 1))...)
		r.change(rejected(), of("in\x1bitech", 5)...)
		const waiting = "webhook: 12 messages waiting with network refused, 11 of them for globex"

		got := r.exits(exitOK, "failures")
		require.Contains(r, got.stderr, waiting)
		require.Contains(r, got.stderr, `5 messages dead with credentials 401, 5 of them for in\x1bitech`)
		require.NotContains(r, got.stdout, "globex")
		got = r.exits(exitRemains, "stats", "--check")
		require.Contains(r, got.stderr, waiting)
		require.NotContains(r, got.stdout, "globex")
		require.Empty(r, r.exits(exitOK, "failures", "--tenant", "globex").stderr)
		require.Empty(r, r.exits(exitOK, "failures", "--json").stderr)
	})
}
