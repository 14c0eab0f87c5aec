package dashboard

import (
	"net/http"
	"net/url"
	"slices"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

func TestNoPreselectedRateOutlastsTheEarliestExpiry(t *testing.T) {
	now := time.Now()
	for _, c := range []struct {
		left        time.Duration
		more        bool
		preselected string
		outlasting  int
	}{
		{0, false, "Over 10 min", 0}, {0, true, "Over 10 min", 0}, {day, false, "Over 10 min", 0},
		{30 * time.Minute, false, "Over 10 min", 2}, {11 * time.Minute, false, "Over 1 min", 2},
		{50 * time.Second, false, "All at once", 4}, {day, true, "All at once", 4},
	} {
		page := confirmation{Action: Redrive, Count: 700, More: c.more, Until: now}
		if c.left > 0 {
			page.EarliestExpiry = now.Add(c.left)
		}
		rates := page.Rates()
		i := slices.IndexFunc(rates, func(o rateOption) bool { return o.Selected })
		require.Contains(t, rates[i].Text, c.preselected, c)
		require.Len(t, slices.DeleteFunc(rates, func(o rateOption) bool { return !o.Outlasts }), c.outlasting, c)
	}
}

func TestRetryNowDelaysNoMessageByDefault(t *testing.T) { withoutHurry(t, retryNowDelaysNoMessage) }

func retryNowDelaysNoMessage(t *testing.T) {
	h, db := open(t, Options{})
	fill(t, db, spreadAbove+1)
	exec(t, db, "UPDATE outbox SET last_error_category = 'template'")
	form := asOpened(get(t, h, "/redrive"))
	require.NotEqual(t, "0", form.Get("rate"))
	postForm(t, h, "/redrive", form)
	exec(t, db, "UPDATE outbox SET due_at = ?", time.Now().Add(time.Hour).UTC()) // none has had its turn

	form = asOpened(get(t, h, "/redrive?status=pending"))
	require.Equal(t, itoa(spreadAbove+1), form.Get("count"))
	require.Equal(t, "0", form.Get("rate"))
	postForm(t, h, "/redrive", form)
	require.Less(t, time.Until(revealed(t, db, spreadAbove+1).DueAt), time.Minute)

	uncounted := confirmation{Action: Redrive, More: true, Filter: url.Values{"status": {"pending"}}}
	require.True(t, uncounted.Rates()[0].Selected)
	require.False(t, confirmation{Action: sendAgain, Count: spreadAbove + 1}.Rates()[0].Selected)
}

func TestAFleetKnowsTheEarliestExpiryOfAllDatabases(t *testing.T) {
	fleet, _, other := openFleet(t, everything)
	require.Empty(t, withClass(get(t, fleet, "/redrive"), "outlasts"))
	exec(t, other, "UPDATE outbox SET expires_at = ?", time.Now().Add(20*time.Minute).UTC())
	require.Len(t, withClass(get(t, fleet, "/redrive"), "outlasts"), 2)
}

func TestARetryUnderAnOpenBreakerSaysThatItStillWaits(t *testing.T) {
	for _, inFleet := range []bool{false, true} {
		var site http.Handler
		site, db := open(t, Options{})
		path := "/redrive?id=1&status=pending"
		if inFleet {
			var err error
			site, err = NewFleet(map[string]*gorm.DB{"EU": db}, Options{Authorize: everything, Timeout: time.Minute})
			require.NoError(t, err)
			path = "/redrive?status=pending"
		}
		enqueue(t, db, 1, outbox.Message{Topic: "email"})
		deliver(t, db, "email", "w", errUnavailable)
		require.NoError(t, outbox.Pause(db, outbox.Lane{Topic: "email"}, outbox.PauseOptions{}))
		later := time.Now().Add(time.Hour).UTC()
		exec(t, db, "UPDATE outbox SET due_at = ?", later)
		exec(t, db, "UPDATE outbox_lanes SET paused_until = NULL, reason = ?, held_until = ?", policy.HoldBreakerOpen, later)

		const held = "The topic email is stopped because the provider is failing; next try at"
		v := visit(t, site, path)
		require.Contains(t, pageText(v.root), held)
		v.press("Retry now")
		require.Contains(t, pageText(v.root), held)
		require.Equal(t, "Finished", pageText(withClass(v.root, "badge warn")[0]))
	}
}

func TestMessagesThatExpireBeforeTheConfirmationAreCalledExpired(t *testing.T) {
	h, db := open(t, Options{})
	reject(t, db, 5)
	v := visit(t, h, "/redrive")
	exec(t, db, "UPDATE outbox SET expires_at = created_at WHERE id > 2")
	v.press("Redrive")
	require.Contains(t, pageText(v.root), "2 of 5 messages have become pending again. 3 of the selected messages have expired")
	require.NotContains(t, pageText(v.root), "in the meantime")
	require.EqualValues(t, 3, getJSON(t, h, "/operations/1")["expired"])
}

func TestFailuresOffersNothingForMessagesThatHaveAllExpired(t *testing.T) {
	h, db := open(t, Options{})
	reject(t, db, 3)
	enqueue(t, db, 2, outbox.Message{Topic: "sms"})
	deliver(t, db, "sms", "w", errUnavailable)
	exec(t, db, "UPDATE outbox SET expires_at = created_at WHERE id IN (2, 3, 5)")
	page := pageText(get(t, h, "/failures"))
	require.Regexp(t, "Retry now….*Redrive…", page)
	require.NotContains(t, page, "expired")
	exec(t, db, "UPDATE outbox SET expires_at = created_at")
	for _, path := range []string{"/failures", "/failures?last=hour", "/failures?code=unknown_field"} {
		page := pageText(get(t, h, path))
		require.Contains(t, page, "email · all expired", path)
		require.NotRegexp(t, "Redrive|Retry now|then redrive", page, path)
	}
	require.NotContains(t, pageText(get(t, h, "/messages?past_expiry=1")), "Redrive")
}

func TestALimitIsShownAsItWasEntered(t *testing.T) {
	h, db := open(t, Options{})
	enqueue(t, db, 2, outbox.Message{Topic: "email", TenantID: "acme"})
	set := func(topic, tenant string) string {
		form := hiddenFields(get(t, h, "/rate"))
		form["topic"], form["tenant"], form["per_minute"] = []string{topic}, []string{tenant}, []string{"100"}
		return pageText(get(t, h, postForm(t, h, "/rate", form)))
	}
	require.NotContains(t, set("email", "acme"), "Check its spelling")
	for _, path := range []string{"/", "/lanes", "/topic?topic=email", "/operations", "/operations/1"} {
		require.Contains(t, pageText(get(t, h, path)), "100/min", path)
	}
	require.Contains(t, pageText(get(t, h, "/messages/1")), "limited to 100 per minute")
	exec(t, db, "UPDATE outbox SET due_before_hold = due_at, due_at = ?", time.Now().Add(time.Hour).UTC())
	h.overview.expire()
	require.Contains(t, pageText(get(t, h, "/")), "2including held back")
	require.Contains(t, pageText(get(t, h, "/topic?topic=email")), "Scheduled or held back")

	const warning = "had no waiting messages when you limited it. Check its spelling."
	require.Contains(t, set("email", "acne"), "The tenant acne in topic email "+warning)
	require.Contains(t, set("emial", "acme"), warning)
	removal := url.Values{"check": {"1"}, "topic": {"emial"}, "tenant": {"acme"}}
	require.Equal(t, "/lanes", postForm(t, h, "/rate", removal))
}

func TestAPageWithButtonsNamesNoCommand(t *testing.T) {
	h, db := open(t, Options{})
	reject(t, db, 1)
	page := pageText(get(t, h, "/messages/1"))
	require.Contains(t, page, "once the cause is fixed, a redrive sends it again.")
	require.NotRegexp(t, "outbox (redrive|revise)", page)
}
