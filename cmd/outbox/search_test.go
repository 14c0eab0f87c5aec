package main

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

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

func TestSearchAllPrintsEveryPage(t *testing.T) {
	each(t, func(r *rig) {
		ids := r.enqueue(slices.Repeat([]outbox.Message{{Topic: "email", OrderingKey: "order:48213"}}, 5)...)
		all := decode[searchResult](r.T, r.ok("search", "48213", "--all", "--limit", "2", "--json"))
		require.Len(r, all.Records, 5)
		for i, record := range all.Records {
			require.Equal(r, ids[4-i], record.ID)
			require.Equal(r, []string{"ordering_key"}, all.Matches[record.ID])
		}
		require.EqualValues(r, 5, all.Total)
		require.False(r, all.TotalCapped)
		require.Zero(r, all.Next)
		require.Contains(r, r.exits(exitOK, "search", "99999", "--all").stderr, "retention or DeleteSent")
	})
}

func TestOnlySearchAcceptsDates(t *testing.T) {
	each(t, func(r *rig) {
		ids := r.enqueue(outbox.Message{Topic: "email", IdempotencyKey: "order:48213"})
		r.change(values{"created_at": time.Date(2026, 1, 31, 0, 30, 0, 0, time.UTC)}, ids...)
		require.Contains(r, r.ok("search", "48213", "--enqueued-from", "2026-01-31", "--enqueued-to", "2026-02-01"), "order:")
		require.NotContains(r, r.ok("search", "48213", "--enqueued-to", "2026-01-31"), "order:")
		require.Contains(r, r.ok("search", "48213", "--enqueued-to", "2026-01-31T01:00:00Z"), "order:")
		r.exits(exitUsage, "search", "48213", "--enqueued-to", "31.01.2026")
		r.exits(exitUsage, "list", "--enqueued-to", "2026-01-31")
	})
}

func TestSearchSetsTheRecordWithTheIDApart(t *testing.T) {
	each(t, func(r *rig) {
		id := fmt.Sprint(r.enqueue(outbox.Message{Topic: "email", IdempotencyKey: "another-order"})[0])
		matches, apart, _ := strings.Cut(r.ok("search", id), "The record with this ID")
		require.NotContains(r, matches, "another-order")
		require.Contains(r, apart, "another-order")

		r.enqueue(slices.Repeat([]outbox.Message{{Topic: "email", OrderingKey: "order:" + id}}, 2)...)
		require.Contains(r, r.exits(exitOK, "search", id, "--limit", "1").stderr, "2 records match")
		asJSON := decode[searchResult](r.T, r.ok("search", id, "--json"))
		require.Equal(r, id, fmt.Sprint(asJSON.Records[0].ID))
		require.EqualValues(r, 3, asJSON.Total)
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
		require.NotContains(r, got.stderr, "pause", "all tenants fail")
		got = r.exits(exitRemains, "stats", "--check")
		require.Contains(r, got.stderr, waiting)
		require.NotContains(r, got.stdout, "globex")
		require.Empty(r, r.exits(exitOK, "failures", "--tenant", "globex").stderr)
		require.Empty(r, r.exits(exitOK, "failures", "--json").stderr)

		r.change(sent(), of("acme", 20)...)
		require.Contains(r, r.exits(exitOK, "failures").stderr, waiting+`; see "outbox pause --help"`)
	})
}
