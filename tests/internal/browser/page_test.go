package browser

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/chromedp/cdproto/target"
	"github.com/chromedp/chromedp"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestOpenInIgnoresTheTabOfAnotherPage(t *testing.T) {
	p, other := shared.Open(t), shared.Open(t)
	elsewhere := serve(t, "")
	other.Visit(elsewhere)
	url := serveLateLink(t, func() {
		showTab(p, other, elsewhere+"/stray", `window.open("/stray")`)
	})
	p.Visit(url)
	require.Equal(t, url+"/wanted", p.OpenIn("row", "link").URL())
}

func TestOpenInIgnoresAnEarlierTabOfItsPage(t *testing.T) {
	p := shared.Open(t)
	stray := serve(t, "") + "/stray"
	url := serveLateLink(t, func() {
		showTab(p, p, stray, fmt.Sprintf("earlier.location = %q", stray))
	})
	p.Visit(url)
	showTab(p, p, url+"/earlier", `window.earlier = window.open("/earlier")`)
	require.Equal(t, url+"/wanted", p.OpenIn("row", "link").URL())
}

// serveLateLink serves a page whose link opens /wanted in a new tab, but only after meanwhile has
// returned. Whatever meanwhile does therefore happens while OpenIn waits.
func serveLateLink(t *testing.T, meanwhile func()) string {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/clicked" {
			meanwhile()
		}
		_, _ = fmt.Fprint(w, `<!doctype html><link rel="icon" href="data:,"><table><tr><td>row
			<a onclick="fetch('/clicked').then(() => window.open('/wanted', '_blank', 'noopener'))">link</a>`)
	}))
	t.Cleanup(server.Close)
	return server.URL
}

// showTab runs a script in opener, and waits until observer has learned of a tab with the URL. It
// does not stop the test at a failure, so a server's goroutine can call it.
func showTab(observer, opener *Page, url, script string) {
	waiting, stopWaiting := context.WithTimeout(observer.ctx, stepTimeout)
	defer stopWaiting()
	shown := chromedp.WaitNewTarget(waiting, func(info *target.Info) bool { return info.URL == url })
	running, stopRunning := context.WithTimeout(opener.ctx, stepTimeout)
	defer stopRunning()
	_, err := chromedp.Run(running, chromedp.Evaluate[chromedp.Void](script+";undefined"))
	if !assert.NoError(opener, err, script) {
		return
	}
	select {
	case <-shown:
	case <-waiting.Done():
		assert.Fail(observer, "no tab shows "+url)
	}
}
