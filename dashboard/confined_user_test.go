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

func TestAConfinedUserEndsOnAPageThatTheyMaySee(t *testing.T) {
	confine := func(_ *http.Request, a Action) error {
		if a.TenantID != "acme" {
			return errors.New("not your tenant")
		}
		return nil
	}
	single, _ := open(t, Options{Authorize: confine})
	fleet, eu, _ := openFleet(t, confine)
	lane := url.Values{"topic": {"email"}, "tenant": {"acme"}}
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
