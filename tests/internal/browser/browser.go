// Package browser runs web pages in a headless Chromium, as a person would use them. A test fails
// if its pages write errors to the console or violate their Content-Security-Policy.
package browser

import (
	"context"
	"fmt"
	"time"

	"github.com/chromedp/chromedp"
	"github.com/gorm-outbox/outbox/internal/testbin"
)

// stepTimeout limits each step on a page. It is generous, for a loaded CI machine.
const stepTimeout = 2 * time.Minute

// Browser is a running browser. Tests share it, each with pages and cookies of its own.
type Browser struct {
	ctx  context.Context
	stop context.CancelFunc
}

// Start starts a browser.
func Start() (*Browser, error) {
	program, err := testbin.Find("chromium")
	if err != nil {
		return nil, err
	}
	options := append(chromedp.DefaultExecAllocatorOptions[:],
		chromedp.ExecPath(program),
		chromedp.NoSandbox, // containers lack what it needs, and every page here is the test's own
		chromedp.Flag("host-resolver-rules", "MAP * ~NOTFOUND, EXCLUDE localhost, EXCLUDE 127.0.0.1"),
		chromedp.Flag("no-proxy-server", true),
		chromedp.Flag("force-prefers-reduced-motion", true),
		// chromedp finds no element in a page that the browser has restored from this cache.
		chromedp.Flag("disable-back-forward-cache", true),
	)
	allocator, stopAllocator := chromedp.NewExecAllocator(context.Background(), options...)
	ctx, stopBrowser := chromedp.NewContext(allocator)
	b := &Browser{ctx: ctx, stop: func() {
		stopBrowser()
		stopAllocator()
	}}
	if err := chromedp.Do(ctx); err != nil {
		b.stop()
		return nil, fmt.Errorf("browser: start %s: %w", program, err)
	}
	return b, nil
}

// Stop ends the browser and removes its files.
func (b *Browser) Stop() { b.stop() }
