package dashboard

import (
	"fmt"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/outboxtest/sqlitetest"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/stretchr/testify/require"
)

func TestTheOverviewListsBusyTopicsWithDeleteSent(t *testing.T) {
	plugin := outbox.Plugin{DeleteSent: true}
	db := sqlitetest.Open(t, plugin)
	h, err := New(db, Options{Authorize: everything, Plugin: plugin, Timeout: time.Minute})
	require.NoError(t, err)
	countSince(t, db, time.Now().Add(-2*time.Hour))
	require.Contains(t, pageText(get(t, h, "/")), "No messages yet", "old attempts do not count")

	sendOne(t, db, "acme")
	h.overview.expire()
	require.Contains(t, pageText(get(t, h, "/")), "email On time")
	require.Contains(t, pageText(get(t, h, "/failures?topic=sms")), "No failures", "a quiet topic is no typo")

	enqueue(t, db, 1, outbox.Message{Topic: "email"})
	h.overview.expire()
	require.Len(t, getJSON(t, h, "/")["topics"], 1)
}

func TestAMistypedAddressIsNotRedOnTheOverview(t *testing.T) {
	fleet, _, _ := openFleet(t, everything)
	for _, path := range []string{"/", "/databases/EU/"} {
		require.Equal(t, []string{"failed in red"}, redTexts(get(t, fleet, path)), "only the legend")
	}
	amber := withClass(get(t, fleet, "/databases/EU/"), "warn")
	require.Equal(t, "3 messages failed or were rejected", pageText(amber[0]))
}

func TestTheOpenBreakerOfATopicIsRedOnTheOverview(t *testing.T) {
	h, db := open(t, Options{})
	trip := func(tenant string) []string {
		require.NoError(t, outbox.Pause(db, outbox.Lane{Topic: "email", TenantID: tenant}, outbox.PauseOptions{}))
		exec(t, db, "UPDATE outbox_lanes SET paused_until = NULL, reason = ?, held_until = ?",
			policy.HoldBreakerOpen, time.Now().Add(time.Hour).UTC())
		h.overview.expire()
		return redTexts(get(t, h, "/"))
	}
	require.Equal(t, []string{"failed in red"}, trip("acme"), "only the legend")
	require.Contains(t, trip("")[0], "email: stopped because the provider is failing")
	require.Len(t, withClass(get(t, h, "/"), "badge bad"), 1)
	for i := range 2 {
		trip(fmt.Sprint("shop-", i))
	}
	require.Contains(t, trip("globex"), "5 lanes are held")
}
