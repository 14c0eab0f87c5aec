package dashboard

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/gorm-outbox/outbox"
	"github.com/stretchr/testify/require"
)

func confinedToAcme(_ *http.Request, a Action) error {
	if a.TenantID != "acme" {
		return errors.New("not your tenant")
	}
	return nil
}

func confinedToEmail(_ *http.Request, a Action) error {
	if a.Topic != "email" {
		return errors.New("not your topic")
	}
	return nil
}

func TestLinksKeepOnlyTheFilterThatTheUserNeeds(t *testing.T) {
	const list = "/messages?tenant=acme&topic=email&type=sale"
	for query, authorize := range map[string]func(*http.Request, Action) error{
		"": everything, "?tenant=acme": confinedToAcme, "?topic=email": confinedToEmail,
		"?tenant=acme&topic=email": func(r *http.Request, a Action) error {
			return errors.Join(confinedToAcme(r, a), confinedToEmail(r, a))
		},
	} {
		h, db := open(t, Options{Authorize: authorize})
		enqueue(t, db, 1, sale)
		result := postForm(t, h, "/cancel", hiddenFields(get(t, h, cancelSale+"&tenant=acme")))
		require.Equal(t, 1, withStatus(t, db, outbox.StatusCancelled))
		for _, path := range []string{list, "/messages/1", result} {
			require.True(t, strings.HasSuffix(linkTo(t, h, path, "Failures"), "/failures"+query), path)
			page := get(t, h, path)
			require.Equal(t, query == "", strings.Contains(pageText(page), "Workers"), path)
			for n := range page.Descendants() {
				if link := attribute(n, "href"); n.Data == "a" && link != "#main" {
					get(t, h, resolve(t, path, link))
				}
			}
		}
		require.Equal(t, "/messages"+query, linkTo(t, h, list, "Clear all"))
		require.Contains(t, pageText(get(t, h, list)), "Tenant acme")
	}
}

func TestARefusalDoesNotLinkToTheTenantOfAMessage(t *testing.T) {
	h, db := open(t, Options{Authorize: confinedToAcme})
	enqueue(t, db, 1, outbox.Message{Topic: "email", TenantID: "globex"})
	w := request(h, http.MethodGet, "/messages/1", nil)
	require.Equal(t, http.StatusForbidden, w.Code)
	require.NotContains(t, w.Body.String(), "globex")
}

func TestTheLinksOfAPageAskAuthorizeOnceForEachAction(t *testing.T) {
	asked := map[Action]int{}
	h, db := open(t, Options{Authorize: func(_ *http.Request, a Action) error {
		asked[a]++
		return nil
	}})
	enqueue(t, db, 1, sale)
	get(t, h, "/messages/1")
	require.Equal(t, 1, asked[Action{Verb: View}])
}

func TestTheNavigationStaysIfAuthorizeHasNoTime(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	h, _ := open(t, Options{Authorize: func(r *http.Request, _ Action) error {
		defer cancel() // the time is up after the page's own check
		return r.Context().Err()
	}})
	require.Equal(t, http.StatusNotFound, request(h, http.MethodGet, "/favicon.ico", nil).Code)
	require.NoError(t, ctx.Err(), "Authorize was asked without a deadline")

	w := httptest.NewRecorder()
	h.ServeHTTP(w, httptest.NewRequestWithContext(ctx, http.MethodGet, "/messages", nil))
	require.Contains(t, w.Body.String(), ">Workers</a>")
}
