package main

import (
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/stretchr/testify/require"
)

func TestARedriveNamesTheLimitBehindWhichMessagesExpire(t *testing.T) {
	each(t, func(r *rig) {
		code := outbox.Message{Topic: "sms", TenantID: "acme", ExpiresAt: time.Now().Add(time.Hour)}
		ids := r.enqueue(code, code, code, code, code, code)
		r.change(failed(), ids...)
		r.change(diedToday(), ids...)
		r.exits(exitOK, "rate", "--topic", "sms", "--tenant", "acme", "--per-second", "0.001")

		got := r.exits(exitOK, "redrive", "--topic", "sms", "--dry-run")
		require.Contains(r, got.stderr, "tenant acme in topic sms is limited to 0.001 per second; messages may expire")
		require.NotContains(r, got.stderr, "outlasts")
		got = r.exits(exitOK, "redrive", "--tenant", "acme", "--dry-run", "--json")
		require.Equal(r, true, decode[values](r.T, got.stdout)["outlasts_expiry"])

		r.exits(exitOK, "rate", "--topic", "sms", "--tenant", "acme", "--remove")
		require.Contains(r, r.ok("operations"), "limit removed")
		r.ok("redrive", "--tenant", "acme")
	})
}

func TestARedriveNamesOnlyAFewOfManyLimits(t *testing.T) {
	each(t, func(r *rig) {
		ids := r.enqueue(outbox.Message{Topic: "sms"})
		r.change(failed(), ids...)
		r.change(diedToday(), ids...)
		for i := range 12 {
			r.exits(exitOK, "rate", "--topic", "sms", "--tenant", strconv.Itoa(i), "--per-second", "1")
		}
		notes := r.exits(exitOK, "redrive", "--topic", "sms", "--dry-run").stderr
		require.Equal(r, 10, strings.Count(notes, "is limited to"))
		require.Contains(r, notes, "further limits that can apply: 2")
	})
}
