package dashboard

import (
	"errors"
	"net/http"
	"net/url"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

func TestAConfinedUserEndsOnAPageThatTheyMaySee(t *testing.T) {
	confine := func(_ *http.Request, a Action) error {
		if a.TenantID != "acme" {
			return errors.New("not your tenant")
		}
		return nil
	}
	single, _ := open(t, Options{Authorize: confine})
	fleet, eu, _ := openFleet(t, confine)
	lane := url.Values{"topic": {"email"}, "tenant": {"acme"}, "per_minute": {"60"}}
	submit := func(h http.Handler, path string, form url.Values) {
		w := request(h, http.MethodPost, path, form)
		require.Equal(t, http.StatusSeeOther, w.Code, w.Body)
		get(t, h, resolve(t, path, w.Header().Get("Location")))
	}
	for h, paths := range map[http.Handler][]string{
		single: {"/pause", "/resume", "/rate"}, fleet: {"/pause", "/resume"},
	} {
		for _, path := range paths {
			submit(h, path, lane)
			get(t, h, linkTo(t, h, path+"?"+lane.Encode(), "Back"))
		}
	}
	enqueue(t, eu, 1, outbox.Message{Topic: "email", TenantID: "acme"})
	backdate(t, eu, time.Minute)
	submit(fleet, "/cancel", hiddenFields(get(t, fleet, "/cancel?"+lane.Encode())))
}

func TestAConfinedUserCanResumeFromTheirList(t *testing.T) {
	const query = "?tenant=acme&topic=email&type=sale"
	for _, authorize := range []func(*http.Request, Action) error{confinedToAcme, confinedToEmail} {
		single, db := open(t, Options{Authorize: authorize})
		fleet, err := NewFleet(map[string]*gorm.DB{"EU": db}, single.options)
		require.NoError(t, err)
		enqueue(t, db, 2, sale)
		for _, other := range []outbox.Lane{{Topic: "email", TenantID: "globex"}, {Topic: "sms"}} {
			require.NoError(t, outbox.Pause(db, other, outbox.PauseOptions{}))
		}
		for _, h := range []http.Handler{single, fleet} {
			u := visit(t, h, "/messages"+query)
			u.press("Cancel all…", "Pause first…", "Pause delivery", "Back")
			require.NotRegexp(t, "globex|sms", pageText(u.root))
			u.press("Resume…", "Resume delivery")
			require.NotContains(t, pageText(get(t, h, "/messages"+query)), "is paused")
			lanes, err := outbox.Lanes(db)
			require.NoError(t, err)
			require.Len(t, lanes, 2)
		}
	}
}

func TestATenantsListShowsOnlyItsOwnPauses(t *testing.T) {
	h, db := open(t, Options{Authorize: confinedToAcme})
	for _, lane := range []outbox.Lane{{Topic: "email"}, saleLane, {Topic: "sms", TenantID: "acme"}} {
		require.NoError(t, outbox.Pause(db, lane, outbox.PauseOptions{}))
	}
	require.NotContains(t, pageText(get(t, h, "/messages?tenant=acme&topic=email&type=sale")), "is paused")
	require.Equal(t, "/resume?tenant=acme&topic=sms", linkTo(t, h, "/messages?tenant=acme", "Resume…"))

	_, err := outbox.Plugin{}.BeginOperation(db, outbox.Operation{Action: "cancel", Filter: outbox.Filter{Topic: "sms"}})
	require.NoError(t, err)
	require.NotContains(t, pageText(get(t, h, "/messages?tenant=acme")), "Resume…", "it would send the rest")

	require.NoError(t, db.Exec("DROP TABLE outbox_lanes").Error)
	require.Contains(t, pageText(get(t, h, "/messages?tenant=acme")), "No message matches")
}
