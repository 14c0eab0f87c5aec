package dashboard

import (
	"net/http"
	"net/url"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/stretchr/testify/require"
	"golang.org/x/net/html"
	"gorm.io/gorm"
)

// refusedPage returns the page with which a request is refused.
func refusedPage(t *testing.T, h http.Handler, method, path string, form url.Values) *html.Node {
	t.Helper()
	w := request(h, method, path, form)
	require.Equal(t, http.StatusBadRequest, w.Code, path)
	page, err := html.Parse(w.Body)
	require.NoError(t, err)
	return page
}

func TestARefusedFilterCanBeCorrectedAndNamesNoField(t *testing.T) {
	h, db := open(t, Options{})
	fleet, err := NewFleet(map[string]*gorm.DB{"EU": db}, Options{Authorize: everything, Timeout: time.Minute})
	require.NoError(t, err)
	for _, tenant := range []string{"acme", "globex"} {
		enqueue(t, db, 1, outbox.Message{Topic: "email", TenantID: tenant, OrderingKey: "order:7"})
	}
	paths := []string{"/cancel?ordering_key=order:7", "/send-again?status=failed", "/redrive?status=sent", "/redact?"}
	long := strings.Repeat("x", 300)
	for _, path := range []string{"/messages", "/failures", "/redrive", "/send-again", "/cancel", "/redact", "/purge"} {
		for _, q := range []string{
			"topic=" + long, "type=" + long, "tenant=" + long, "key=" + long, "ordering_key=" + long, "category=" + long,
			"code=" + long, "id=a-b-c-d-e", "report=lost", "status=lost", "from=1900-01-01T00:00", "trouble_to=1900-01-01T00:00",
		} {
			paths = append(paths, path+"?"+q)
		}
	}
	fields := []string{"SendAgain", "filter:"}
	for _, field := range reflect.VisibleFields(reflect.TypeFor[outbox.Filter]()) {
		fields = append(fields, field.Name)
	}
	for _, path := range paths {
		for _, site := range []http.Handler{h, fleet} {
			page := refusedPage(t, site, http.MethodGet, path, nil)
			require.True(t, withClass(page, "filter") != nil || strings.Contains(pageText(page), "Change the filter"), path)
		}
		w := request(h, http.MethodGet, strings.Replace(path, "/purge?", "/purge?ended_to=2020-01-01T00:00&", 1), nil,
			"Accept", "application/json")
		require.NotRegexp(t, `\b(`+strings.Join(fields, "|")+`)\b`, decode(t, w)["error"], path)
	}

	page := refusedPage(t, h, http.MethodGet, paths[0], nil)
	require.Regexp(t, "Several tenants have this key.*the tenant", pageText(page))
	require.Len(t, listed(page), 2, "the list shows the tenants")
	require.Equal(t, "./messages", attribute(withClass(page, "filter")[len(withClass(page, "filter"))-1], "action"))
}

func TestTheNumberMayBeTypedAsThePageShowsIt(t *testing.T) {
	for typed, accepted := range map[string]bool{
		"1380": true, "1,380": true, "1.380": true, "1\u202f380": true, " 1380 ": true,
		"13,80": false, "1,381": false, "11380": false, "": false,
	} {
		_, _, err := confirmedCount(url.Values{"count": {"1380"}, "typed": {typed}})
		require.Equal(t, accepted, err == nil, typed)
	}
	h, db := open(t, Options{})
	enqueue(t, db, 1380, outbox.Message{Topic: "email"})
	form := hiddenFields(get(t, h, "/cancel?topic=email"))
	form.Set("typed", "138")
	require.Contains(t, pageText(refusedPage(t, h, http.MethodPost, "/cancel", form)),
		"Cancel 1,380 messages Nothing was changed, because 1380 was not typed in.")
	form.Set("typed", "1,380")
	require.Contains(t, pageText(get(t, h, postForm(t, h, "/cancel", form))), "1,380 of 1,380")
}
