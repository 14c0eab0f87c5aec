package dashboard

import (
	"errors"
	"net/http"
	"net/url"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/stretchr/testify/require"
)

func TestARefusedPauseKeepsItsForm(t *testing.T) {
	h, _ := open(t, Options{})
	fleet, _, _ := openFleet(t, everything)
	form := url.Values{"topic": {"email"}, "tenant": {"acme"}, "type": {"sale"}, "for": {"4h"}, "note": {"a flood"}}
	for _, site := range []http.Handler{h, fleet} {
		w := request(site, http.MethodPost, "/pause", form)
		require.Equal(t, http.StatusBadRequest, w.Code)
		for _, kept := range []string{
			"either a tenant or a type, not both", `value="acme"`, `value="sale"`, `value="4h" selected`, `value="a flood"`,
		} {
			require.Contains(t, w.Body.String(), kept)
		}
	}
}

func TestSpacesAroundATypedFilterAreIgnored(t *testing.T) {
	withoutHurry(t, func(t *testing.T) {
		h, db := open(t, Options{})
		enqueue(t, db, 1, outbox.Message{Topic: "email", TenantID: "acme", OrderingKey: "order:48213:paid"})
		require.Equal(t, []string{"1"}, listed(get(t, h, "/messages?topic=email+&tenant=+acme")))
		require.Equal(t, []string{"1"}, listed(search(t, h, "Order 48213", "tenant", "acme ")))
		postForm(t, h, "/pause", url.Values{"topic": {"email "}, "tenant": {"acme "}, "type": {" "}})
		lanes, err := outbox.Lanes(db)
		require.NoError(t, err)
		require.Equal(t, outbox.Lane{Topic: "email", TenantID: "acme"}, lanes[0].Lane)
	})
}

func TestAStoredNameKeepsItsSpaces(t *testing.T) {
	withoutHurry(t, func(t *testing.T) {
		h, db := open(t, Options{})
		enqueue(t, db, 1, outbox.Message{Topic: "email", TenantID: "acme"})
		enqueue(t, db, 1, outbox.Message{Topic: "email", TenantID: "acme "})
		backdate(t, db, time.Minute)
		v := visit(t, h, "/messages/2")
		v.press("acme", "Filter", "Pending")
		require.Equal(t, []string{"2"}, listed(v.root))
		v.press("Cancel all…", "Cancel 1 message")
		require.Equal(t, outbox.StatusPending, revealed(t, db, 1).Status)
		require.Equal(t, outbox.StatusCancelled, revealed(t, db, 2).Status)
	})
}

func TestARateIsShownAsItWasEntered(t *testing.T) {
	h, _ := open(t, Options{})
	form := url.Values{"topic": {"email"}, "tenant": {"acme"}}
	for entered, shown := range map[string]string{"2": "2/min", "1": "1/min", "0.5": "30/h", "100": "100/min"} {
		form.Set("per_minute", entered)
		require.Contains(t, pageText(get(t, h, postForm(t, h, "/rate", form))), shown)
		page := request(h, http.MethodGet, "/rate?topic=email&tenant=acme", nil).Body.String()
		require.Contains(t, page, `name="per_minute" value="`+entered+`"`)
	}
	form.Set("per_minute", "0")
	w := request(h, http.MethodPost, "/rate", form)
	require.Equal(t, http.StatusBadRequest, w.Code)
	require.Contains(t, w.Body.String(), "The rate cannot be 0")
	require.Len(t, getJSON(t, h, "/lanes")["rates"], 1)
}

func TestARedriveOfAWaitingMessageOffersRetryNow(t *testing.T) {
	h, db := open(t, Options{})
	enqueue(t, db, 1, sale)
	deliver(t, db, sale.Topic, "w", errors.New("unavailable"))
	require.EqualValues(t, 1, getJSON(t, h, "/redrive?topic=email")["waiting"])
	v := visit(t, h, "/redrive?id=1")
	v.press("Retry now…", "Retry now")
	require.Contains(t, pageText(v.root), "The message has become due.")
}
