package browser

import (
	"context"
	"fmt"
	"iter"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/cdproto/page"
	"github.com/chromedp/cdproto/target"
	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"
	"github.com/stretchr/testify/require"
)

// Page is a tab with cookies of its own, and the test that it belongs to. Its methods find links,
// buttons and fields by the texts that a person sees.
type Page struct {
	testing.TB
	ctx     context.Context
	close   context.CancelFunc // set only by OpenIn
	console iter.Seq2[chromedp.ConsoleMessage, error]
	status  int             // what the next document must have
	refused map[string]bool // URLs of documents that were expected to have another status than 200
}

// Open opens a tab, which is closed with the test. The test fails if the console has warnings or
// errors by then, such as violations of the Content-Security-Policy. With -short, Open skips the
// test, and b may be nil.
func (b *Browser) Open(t testing.TB) *Page {
	t.Helper()
	p := b.open(t)
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("the page %s says:\n%s", p.URL(), p.Text("body"))
		}
		require.Empty(t, p.complaints(), "the console of the browser")
	})
	return p
}

// open opens a tab without a check of its console.
func (b *Browser) open(t testing.TB) *Page {
	t.Helper()
	skipIfShort(t)
	ctx, closeTab := chromedp.NewContext(b.ctx, chromedp.WithNewBrowserContext())
	t.Cleanup(closeTab)
	p := &Page{TB: t, ctx: ctx, status: http.StatusOK, refused: map[string]bool{}}
	p.console = chromedp.Console(ctx)
	p.Resize(1280, 800)
	return p
}

func skipIfShort(t testing.TB) {
	t.Helper()
	if testing.Short() {
		t.Skip("left to make test-all: a browser")
	}
}

// Resize sets the size of the viewport in CSS pixels.
func (p *Page) Resize(width, height int64, options ...chromedp.EmulateViewportOption) {
	p.Helper()
	p.do(fmt.Sprintf("resize to %d x %d", width, height), chromedp.EmulateViewport(width, height, options...))
}

// ColorScheme sets what the person prefers: light or dark.
func (p *Page) ColorScheme(name string) {
	p.Helper()
	_, err := chromedp.Call(p.ctx, emulation.SetEmulatedMedia, emulation.SetEmulatedMediaParams{
		Features: []*emulation.MediaFeature{{Name: "prefers-color-scheme", Value: name}},
	})
	require.NoError(p, err)
}

// TimeZone sets the zone of the person, such as Asia/Kathmandu.
func (p *Page) TimeZone(name string) {
	p.Helper()
	_, err := chromedp.Call(p.ctx, emulation.SetTimezoneOverride,
		emulation.SetTimezoneOverrideParams{TimezoneID: name})
	require.NoError(p, err)
}

// DisableScripts turns the scripts of the pages off that are opened from now on.
func (p *Page) DisableScripts() {
	p.Helper()
	_, err := chromedp.Call(p.ctx, emulation.SetScriptExecutionDisabled,
		emulation.SetScriptExecutionDisabledParams{Value: true})
	require.NoError(p, err)
}

// Visit opens a URL.
func (p *Page) Visit(url string) {
	p.Helper()
	p.load("open "+url, chromedp.Navigate(url))
}

// Click clicks a link or a button that opens a page, and waits for that page. The element is the
// first visible one whose text begins with the name.
func (p *Page) Click(name string) {
	p.Helper()
	p.load("click "+name, chromedp.Click(clickable(name), chromedp.NodeVisible))
}

// Settle waits until a page has finished the search or the summary that it continues by itself.
// Until then, it keeps replacing its rows.
func (p *Page) Settle() {
	p.Helper()
	p.do("wait for the end of the progress", chromedp.WaitNotPresent(`//*[contains(@class, "progress")]`))
}

// ClickIn is like Click, but looks only in the first row of a table that contains the text. If
// the link is for a new tab, it is loaded in this one; see OpenIn.
func (p *Page) ClickIn(row, name string) {
	p.Helper()
	p.Settle()
	p.do("find "+name+" of "+row, chromedp.RemoveAttribute(inRow(row, name), "target"))
	p.load("click "+name+" of "+row, chromedp.Click(inRow(row, name), chromedp.NodeVisible))
}

// OpenIn is like ClickIn for a link that opens a new tab, and returns that tab once it has loaded.
func (p *Page) OpenIn(row, name string) *Page {
	p.Helper()
	p.Settle()
	ctx, cancel := context.WithTimeout(p.ctx, stepTimeout)
	defer cancel()
	opened := p.nextTab(ctx)
	p.do("click "+name+" of "+row, chromedp.Click(inRow(row, name), chromedp.NodeVisible))
	select {
	case id := <-opened:
		tab := &Page{TB: p.TB, status: http.StatusOK, refused: map[string]bool{}}
		tab.ctx, tab.close = chromedp.NewContext(p.ctx, chromedp.WithTargetID(id))
		p.Cleanup(tab.close)
		tab.console = chromedp.Console(tab.ctx)
		tab.Await(`document.readyState === "complete" && location.protocol === "http:"`)
		p.Cleanup(tab.Close)
		return tab
	case <-ctx.Done():
		require.FailNow(p, "no tab was opened by "+name+" of "+row)
		return nil
	}
}

// nextTab returns a channel that receives the next tab that this page opens, once it has a URL.
// Chromium tells each page about all tabs, even those with other cookies, and again whenever one
// changes. WaitNewTarget takes any of them that has an opener and is not attached yet.
func (p *Page) nextTab(ctx context.Context) <-chan target.ID {
	p.Helper()
	earlier, err := chromedp.Targets(ctx)
	require.NoError(p, err, "list the tabs")
	self := chromedp.FromContext(ctx).Target.TargetID
	return chromedp.WaitNewTarget(ctx, func(tab *target.Info) bool {
		same := func(other *target.Info) bool { return other.TargetID == tab.TargetID }
		return tab.OpenerID == self && !slices.ContainsFunc(earlier, same) &&
			strings.HasPrefix(tab.URL, "http")
	})
}

// Close closes a tab that OpenIn has returned. The test fails if its console has warnings or errors.
func (p *Page) Close() {
	p.Helper()
	if p.ctx.Err() == nil {
		require.Empty(p, p.complaints(), "the console of the browser")
		p.close()
	}
}

// ClickThrough clicks a link to a page that opens another page by itself, and waits for that one.
func (p *Page) ClickThrough(name string) {
	p.Helper()
	ctx, cancel := context.WithTimeout(p.ctx, stepTimeout)
	defer cancel()
	loads := chromedp.Events(ctx, page.LoadEventFired)
	p.Press(name)
	count := 0
	for _, err := range loads {
		require.NoError(p, err, "click through "+name)
		if count++; count == 2 {
			return
		}
	}
}

// Press clicks an element that opens no page, such as the summary of a details element.
func (p *Page) Press(name string) {
	p.Helper()
	p.do("press "+name, chromedp.Click(clickable(name), chromedp.NodeVisible))
}

// Fill replaces the value of the field with the label. A select takes the value of an option.
func (p *Page) Fill(label, value string) {
	p.Helper()
	field := field(label)
	isSelect := run(p, "find the field "+label, chromedp.JavascriptAttribute[string](field, "tagName")) == "SELECT"
	if isSelect {
		p.do("select "+value, chromedp.SetValue(field, value))
		return
	}
	Eval[string](p, fmt.Sprintf("document.evaluate(%q, document, null, 9).singleNodeValue.value = ''", field))
	p.do("fill "+label, chromedp.SendKeys(field, value))
}

// Tick clicks the checkbox with the label.
func (p *Page) Tick(label string) {
	p.Helper()
	p.do("tick "+label, chromedp.Click(field(label), chromedp.NodeVisible))
}

// Value returns the value of the field with the label.
func (p *Page) Value(label string) string {
	p.Helper()
	return run(p, "read the field "+label, chromedp.Value(field(label)))
}

// TabTo presses the tab key until the focus is on the element whose text or label begins with the
// name.
func (p *Page) TabTo(name string) {
	p.Helper()
	const focused = `(e => (e.labels && e.labels[0] || e).textContent.trim())(document.activeElement)`
	for range 100 {
		p.Keys(kb.Tab)
		if strings.HasPrefix(Eval[string](p, focused), name) {
			return
		}
	}
	require.FailNow(p, "the tab key does not reach "+name)
}

// Keys types on the keyboard, wherever the focus is.
func (p *Page) Keys(keys string) {
	p.Helper()
	p.do("type", chromedp.KeyEvent(keys))
}

// Enter presses the enter key, and waits for the page that this opens.
func (p *Page) Enter() {
	p.Helper()
	p.load("press enter", chromedp.KeyEvent(kb.Enter))
}

// Refused runs a step that opens a page with the status instead of 200.
func (p *Page) Refused(status int, step func()) {
	p.Helper()
	p.status = status
	step()
	p.status = http.StatusOK
}

// URL returns the address of the page.
func (p *Page) URL() string {
	p.Helper()
	return run(p, "read the address", chromedp.Location())
}

// Text returns the visible text of the first element that a CSS selector matches.
func (p *Page) Text(selector string) string {
	p.Helper()
	return run(p, "read "+selector, chromedp.Text(chromedp.CSS(selector), chromedp.NodeReady))
}

// Eval returns the value of a JavaScript expression.
func Eval[T any](p *Page, expression string) T {
	p.Helper()
	return run(p, "evaluate "+expression, chromedp.Evaluate[T](expression))
}

// Await waits until a JavaScript expression is true.
func (p *Page) Await(expression string) {
	p.Helper()
	run(p, "wait for "+expression, chromedp.Poll[chromedp.Void](expression, chromedp.WithPollingTimeout(stepTimeout)))
}

// Back presses the browser's Back, and waits until a CSS selector matches on the page, which may
// have replaced itself first.
func (p *Page) Back(selector string) {
	p.Helper()
	Eval[any](p, "setTimeout(() => history.back())")
	p.do("go back to "+selector, chromedp.WaitReady(chromedp.CSS(selector)))
}

// load runs steps that open a page.
func (p *Page) load(what string, steps ...chromedp.Action[chromedp.Void]) {
	p.Helper()
	ctx, cancel := context.WithTimeout(p.ctx, stepTimeout)
	defer cancel()
	answer, err := chromedp.RunResponse(ctx, steps...)
	require.NoError(p, err, what)
	require.EqualValues(p, p.status, answer.Status, "%s: status of %s", what, answer.URL)
	if p.status != http.StatusOK {
		p.refused[answer.URL] = true
	}
}

func (p *Page) do(what string, steps ...chromedp.Action[chromedp.Void]) {
	p.Helper()
	run(p, what, chromedp.Steps(steps...))
}

func run[T any](p *Page, what string, action chromedp.Action[T]) T {
	p.Helper()
	ctx, cancel := context.WithTimeout(p.ctx, stepTimeout)
	defer cancel()
	v, err := chromedp.Run(ctx, action)
	require.NoError(p, err, what)
	return v
}

// complaints returns the warnings and errors in the console, without those that say that a document
// had the status that the test expected.
func (p *Page) complaints() (found []string) {
	p.Helper()
	const end = "end of the test"
	Eval[chromedp.Void](p, fmt.Sprintf("console.log(%q)", end))
	for message, err := range p.console {
		require.NoError(p, err)
		switch {
		case message.Text == end:
			return found
		case message.Source == "network" && p.refused[message.URL]:
		case message.IsException(), message.Type == chromedp.ConsoleError, message.Type == chromedp.ConsoleWarning:
			found = append(found, message.URL+": "+message.String())
		}
	}
	return found
}

// clickable is the XPath of links, buttons and summaries whose text begins with the name.
func clickable(name string) string {
	return fmt.Sprintf(
		`//*[self::a or self::button or self::summary][starts-with(normalize-space(.), %q)]`, name,
	)
}

// inRow is like clickable, within the rows of a table that contain a text.
func inRow(row, name string) string {
	return fmt.Sprintf("//tr[contains(., %q)]", row) + clickable(name)
}

// field is the XPath of the fields with a label that begins with the text.
func field(label string) string {
	return fmt.Sprintf(`//*[self::input or self::select or self::textarea]`+
		`[@id = //label[starts-with(normalize-space(.), %[1]q)]/@for`+
		` or ancestor::label[starts-with(normalize-space(.), %[1]q)] or @aria-label = %[1]q]`, label)
}
