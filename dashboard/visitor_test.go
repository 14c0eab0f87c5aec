package dashboard

import (
	"net/http"
	"net/url"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/net/html"
)

// visitor is a user on a page. Unlike a crawler, they also submit forms that change something.
type visitor struct {
	t    *testing.T
	site http.Handler
	*crawledPage
}

func visit(t *testing.T, site http.Handler, path string) *visitor {
	t.Helper()
	at, err := url.Parse(path)
	require.NoError(t, err)
	return &visitor{t, site, &crawledPage{at, get(t, site, path)}}
}

// choices returns the page's links and buttons, including the one that confirms a change.
func (v *visitor) choices() []click {
	all := v.clicks(v.t)
	for _, form := range withClass(v.root, "confirm") {
		c := click{
			to: v.target(v.t, attribute(form, "action")), posted: url.Values{},
			on: withClass(form, "primary")[0], from: v.crawledPage,
		}
		for n := range form.Descendants() {
			if n.Type == html.ElementNode && n.Data == "input" {
				c.posted.Add(attribute(n, "name"), attribute(n, "value"))
			}
		}
		all = append(all, c)
	}
	return all
}

// follow returns a visitor on the page to which a click leads.
func (v *visitor) follow(c click) *visitor {
	v.t.Helper()
	if c.posted == nil {
		return visit(v.t, v.site, c.to.String())
	}
	w := request(v.site, http.MethodPost, c.to.String(), c.posted)
	require.Equal(v.t, http.StatusSeeOther, w.Code, "%s: %s", c, w.Body)
	next, err := c.to.Parse(w.Header().Get("Location"))
	require.NoError(v.t, err)
	return visit(v.t, v.site, next.String())
}

// press clicks the first link or button with each label, one after another.
func (v *visitor) press(labels ...string) {
	v.t.Helper()
	for _, label := range labels {
		choices := v.choices()
		i := slices.IndexFunc(choices, func(c click) bool { return pageText(c.on) == label })
		require.NotEqual(v.t, -1, i, "%s does not offer “%s”", v.url, label)
		*v = *v.follow(choices[i])
	}
}
