package browser

import (
	"fmt"

	"github.com/chromedp/chromedp"
)

// PointAt finds a link or a button as Click does, and returns a function that clicks on its place.
// That function works while a page is waiting for the next one, when no element can be looked up.
func (p *Page) PointAt(name string) (click func(...chromedp.MouseOption)) {
	p.Helper()
	p.do("find "+name, chromedp.ScrollIntoView(clickable(name), chromedp.NodeVisible))
	center := Eval[[2]float64](p, fmt.Sprintf(`(() => {
		const box = document.evaluate(%q, document).iterateNext().getBoundingClientRect();
		return [box.x + box.width / 2, box.y + box.height / 2];
	})()`, clickable(name)))
	return func(options ...chromedp.MouseOption) {
		p.Helper()
		p.do("click "+name, chromedp.MouseClickXY(center[0], center[1], options...))
	}
}

// InNewTab makes a click open its page in a new tab, with the modifier key of any system.
var InNewTab = chromedp.ButtonModifiers(chromedp.ModifierCtrl, chromedp.ModifierMeta)

// Stop presses the browser's Stop.
func (p *Page) Stop() {
	p.Helper()
	p.do("stop loading", chromedp.Stop())
}
