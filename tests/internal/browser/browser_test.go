package browser

import (
	"flag"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"testing"

	"github.com/stretchr/testify/require"
)

var shared *Browser

func TestMain(m *testing.M) {
	if flag.Parse(); testing.Short() {
		os.Exit(m.Run()) // Open skips each test
	}
	var err error
	if shared, err = Start(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	code := m.Run()
	shared.Stop()
	os.Exit(code)
}

// failing records the failure of a test instead of failing.
type failing struct {
	testing.TB
	failed bool
}

func (f *failing) Errorf(string, ...any) { f.failed = true }
func (f *failing) FailNow()              { f.failed = true }

func serve(t *testing.T, html string) string {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Security-Policy", "script-src 'self'; style-src 'self'")
		switch r.URL.Path {
		case "/refused":
			w.WriteHeader(http.StatusForbidden)
		case "/broken.js":
			w.Header().Set("Content-Type", "text/javascript")
			_, _ = fmt.Fprint(w, "nowhere()")
			return
		}
		_, _ = fmt.Fprintf(w, `<!doctype html><html lang="en"><title>Test</title><link rel="icon" href="data:,">
			<main><h1>Test</h1>%s</main>`, html)
	}))
	t.Cleanup(server.Close)
	return server.URL
}

// TestPagesWithFaults checks that each check of a page can fail.
func TestPagesWithFaults(t *testing.T) {
	skipIfShort(t)
	for name, test := range map[string]struct {
		html  string
		check func(p *Page)
	}{
		"style against the policy":  {`<p style="color: red">text</p>`, nil},
		"script against the policy": {`<script>document.title = "ran"</script>`, nil},
		"script that throws":        {`<script src="/broken.js"></script>`, nil},
		"missing image":             {`<img src="/refused" alt="none">`, nil},
		"field without a label":     {`<input name="a">`, (*Page).CheckAccessibility},
		"wide page":                 {`<pre>` + fmt.Sprintf("%01000d", 0) + `</pre>`, (*Page).CheckWidth},
		"status":                    {``, func(p *Page) { p.Visit(p.URL() + "refused") }},
	} {
		t.Run(name, func(t *testing.T) {
			f := &failing{TB: t}
			p := shared.open(t)
			p.TB = f
			p.Visit(serve(t, test.html))
			if test.check != nil {
				test.check(p)
			}
			f.failed = f.failed || len(p.complaints()) > 0
			require.True(t, f.failed)
		})
	}
}

func TestPageWithoutFault(t *testing.T) {
	p := shared.Open(t)
	url := serve(t, `<form action="/found"><label>Name <input name="name"></label>`+
		`<label for="k">Kind</label><select id="k" name="kind"><option>a<option>b</select>`+
		`<button>Search all</button></form>`)
	p.DisableScripts()
	p.Visit(url)
	p.Fill("Name", "old")
	p.Fill("Name", "new")
	p.Fill("Kind", "b")
	require.Equal(t, "new", p.Value("Name"))
	p.Click("Search")
	require.Equal(t, url+"/found?name=new&kind=b", p.URL())
	p.CheckWidth()
	p.Refused(http.StatusForbidden, func() { p.Visit(url + "/refused") })
}
