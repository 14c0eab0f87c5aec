package dashboard

import (
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/stretchr/testify/require"
)

func TestALimitMayHaveCommasOnlyBetweenThousands(t *testing.T) {
	for text, perMinute := range map[string]float64{"1,000": 1000, " 1,234,567.5 ": 1234567.5, "1.5": 1.5, "": 0} {
		perSecond, err := parseLimit(text)
		require.NoError(t, err, text)
		require.InDelta(t, perMinute, 60*perSecond, 1e-6, text)
	}
	for _, text := range []string{"1,5", "0,500", "1,0000", "1000,000", ",100", "1.000,5", "NaN", "0", "61,000,000"} {
		_, err := parseLimit(text)
		require.Error(t, err, text)
	}
}

func TestALimitKeepsItsReasonUntilItIsRemoved(t *testing.T) {
	h, db := open(t, Options{Actor: func(*http.Request) string { return "ana" }})
	require.Equal(t, "/rate", linkTo(t, h, "/lanes", "Limit another lane…"))
	form := url.Values{"topic": {"email"}, "tenant": {"acme"}, "per_minute": {"1,000"}, "note": {"import"}}
	postForm(t, h, "/rate", form)
	v := visit(t, h, "/lanes")
	v.press("Change…", "Set the rate")
	require.Contains(t, pageText(v.root), "at most 1,000/min")
	rates, err := outbox.Plugin{}.Rates(db)
	require.NoError(t, err)
	require.Equal(t, "ana: import", rates[0].Note)

	form.Set("per_minute", "")
	postForm(t, h, "/rate", form)
	require.Equal(t, 1, strings.Count(pageText(get(t, h, "/operations")), "limit removed"))
}

func TestALimitNamesItsDatabase(t *testing.T) {
	fleet, _, _ := openFleet(t, everything)
	v := visit(t, fleet, "/lanes")
	v.press("Limit another lane in EU…")
	require.Contains(t, pageText(v.root), "The limit applies only to the database EU")
}

func TestARedriveNamesTheLimitsOfItsMessages(t *testing.T) {
	h, db := open(t, Options{})
	enqueue(t, db, 40, outbox.Message{Topic: "sms", TenantID: "acme", ExpiresAt: time.Now().Add(time.Hour)})
	enqueue(t, db, 1, outbox.Message{Topic: "sms", TenantID: "globex"})
	exec(t, db, "UPDATE outbox SET status = 'failed', dead_at = created_at")
	limitTo := func(perSecond float64) {
		require.NoError(t, outbox.SetRate(db, outbox.TenantRate{Topic: "sms", TenantID: "acme", PerSecond: perSecond}))
	}
	limitTo(0.005)
	for query, want := range map[string]struct{ limited, outlasts bool }{
		"tenant=acme": {true, true}, "topic=sms": {true, false}, "id=1": {true, false},
		"tenant=globex": {}, "id=41": {}, "topic=email": {},
	} {
		answer := getJSON(t, h, "/redrive?"+query)
		require.Equal(t, want.limited, answer["limited"] != nil, query)
		require.Equal(t, want.outlasts, answer["outlasts_expiry"] != nil, query)
	}
	limitTo(1)
	require.Nil(t, getJSON(t, h, "/redrive?tenant=acme")["outlasts_expiry"])
	exec(t, db, "UPDATE outbox SET expires_at = NULL")
	require.Contains(t, pageText(get(t, h, "/redrive?tenant=acme")), "is limited to 60/min. Its messages are sent no faster.")
}

func TestALimitWithALongReasonCanBeChanged(t *testing.T) {
	h, db := open(t, Options{Actor: func(*http.Request) string { return "ana" }})
	limit := outbox.TenantRate{Topic: "email", TenantID: "acme", PerSecond: 1, Note: strings.Repeat("é", 200)}
	require.NoError(t, outbox.SetRate(db, limit))
	visit(t, h, "/lanes").press("Change…", "Set the rate")
	rates, err := outbox.Plugin{}.Rates(db)
	require.NoError(t, err)
	require.Equal(t, "ana: "+strings.Repeat("é", 150), rates[0].Note)
}

func TestARedriveNamesOnlyAFewOfManyLimits(t *testing.T) {
	h, db := open(t, Options{})
	reject(t, db, 2)
	for i := range int64(25) {
		require.NoError(t, outbox.SetRate(db, outbox.TenantRate{Topic: "email", TenantID: itoa(i), PerSecond: 1}))
	}
	require.Len(t, getJSON(t, h, "/redrive")["limited"], 25)
	confirmation := get(t, h, "/redrive")
	result := get(t, h, postForm(t, h, "/redrive", hiddenFields(confirmation)))
	for _, page := range []string{pageText(confirmation), pageText(result)} {
		require.Equal(t, 10, strings.Count(page, "is limited to"))
		require.Contains(t, page, "15 more limits can apply. Show all limits")
	}
}
