package main

import (
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/stretchr/testify/require"
)

func TestLanes(t *testing.T) {
	each(t, func(r *rig) {
		require.Equal(r, "[]\n", r.ok("lanes", "--json"))
		paused := decode[outbox.LaneState](r.T, r.ok("pause", "--topic", "email", "--note", "ana: \x1b[2J", "--json"))
		require.Equal(r, outbox.LaneState{
			Lane: outbox.Lane{Topic: "email"}, Reason: policy.HoldPaused, Note: "ana: \x1b[2J",
		}, paused)
		timed := decode[outbox.LaneState](r.T, r.ok("pause", "--topic", "email", "--tenant", "acme", "--for", "1d", "--json"))
		require.WithinDuration(r, time.Now().Add(24*time.Hour), *timed.Until, time.Minute)
		require.Equal(r, []outbox.LaneState{paused, timed}, decode[[]outbox.LaneState](r.T, r.ok("lanes", "--json")))
		table := r.ok("lanes")
		require.Regexp(r, `email +- +- +paused +until resumed +ana: \\x1b`, table)
		require.Regexp(r, `email +acme +- +paused +20`, table)
		r.exits(exitNothing, "pause", "--topic", "sms", "--until", "2020-01-02T03:04:05Z")

		require.Equal(r, "resumed\n", r.ok("resume", "--topic", "email"))
		require.Equal(r, "it was not held\n", r.ok("resume", "--topic", "email"))
		lanes, err := r.plugin.Lanes(r.db)
		require.NoError(r, err)
		require.Len(r, lanes, 1)
		require.Equal(r, outbox.Lane{Topic: "email", TenantID: "acme"}, lanes[0].Lane)
	})
}

func TestRate(t *testing.T) {
	each(t, func(r *rig) {
		require.Equal(r, "[]\n", r.ok("rate", "--json"))
		r.ok("rate", "--topic", "email", "--tenant", "acme", "--per-second", "2.5", "--note", "ana")
		want := []outbox.TenantRate{{Topic: "email", TenantID: "acme", PerSecond: 2.5, Note: "ana"}}
		require.Equal(r, want, decode[[]outbox.TenantRate](r.T, r.ok("rate", "--json")))
		r.exits(exitUsage, "rate", "--topic", "email", "--per-second", "1")
		r.exits(exitUsage, "rate", "--topic", "email", "--tenant", "acme")
		remove := []string{"rate", "--topic", "email", "--tenant", "acme", "--remove"}
		got := r.exits(exitOK, remove...)
		require.NotContains(r, got.stdout, "acme")
		require.Equal(r, "removed\n", got.stderr)
		require.Equal(r, "it had no rate\n", r.exits(exitOK, remove...).stderr)
		got = r.exits(exitOK, "rate", "--topic", "emial", "--tenant", "acme", "--per-second", "1")
		require.Contains(r, got.stderr, "topic emial has no recent messages")

		r.ok("pause", "--topic", "email", "--type", "newsletter")
		require.Regexp(r, `email +- +newsletter +paused`, r.ok("lanes"))
		require.Equal(r, "resumed\n", r.ok("resume", "--topic", "email", "--type", "newsletter"))
	})
}

func TestPauseHintsAtATopicWithoutMessages(t *testing.T) {
	each(t, func(r *rig) {
		r.enqueue(mails(1)...)
		require.Empty(r, r.exits(exitOK, "pause", "--topic", "email").stderr)
		require.Contains(r, r.exits(exitOK, "pause", "--topic", "emial").stderr, "topic emial has no recent messages")
		require.Empty(r, r.exits(exitOK, "pause", "--topic", "emial", "--json").stderr)
	})
}

func TestPauseHintsAtATypeOrTenantWithoutMessages(t *testing.T) {
	each(t, func(r *rig) {
		r.enqueue(outbox.Message{Topic: "email", Type: "newsletter", TenantID: "acme"})
		hint := func(args ...string) string { return r.exits(exitOK, append(args, "--topic", "email")...).stderr }
		require.Empty(r, hint("pause", "--type", "newsletter"))
		require.Empty(r, hint("pause", "--tenant", "acme"))
		require.Contains(r, hint("pause", "--type", "newsleter"), "type newsleter has no waiting messages")
		require.Contains(r, hint("pause", "--tenant", "acne"), "tenant acne has no waiting messages")
		require.Contains(r, hint("rate", "--tenant", "acne", "--per-second", "1"), "tenant acne has no")
	})
}

func TestLanesUsage(t *testing.T) {
	for _, args := range [][]string{
		{"pause"}, {"pause", "--topic", ""}, {"pause", "--tenant", "acme"}, {"resume"}, {"lanes", "--topic", "email"},
		{"pause", "--topic", "email", "--for", "-5m"},
		{"pause", "--topic", "email", "--for", "5m", "--until", "2030-01-02T03:04:05Z"},
	} {
		got := invoke(t.Context(), "sqlite:"+t.TempDir()+"/none.db", args...)
		require.NotEqual(t, exitOK, got.code, args)
	}
}
