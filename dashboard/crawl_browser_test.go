package dashboard

import (
	"cmp"
	"maps"
	"net/http"
	"net/url"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/net/html"
)

// click is the request that a browser makes for a link or a button.
type click struct {
	to     *url.URL
	posted url.Values // nil for a GET
	on     *html.Node
	from   *crawledPage
	ticked *html.Node // the checkbox that the user has ticked first, if any
}

func (c click) String() string {
	if c.from == nil {
		return c.to.String()
	}
	return "“" + pageText(c.on) + "” on " + c.from.url.String() + " leads to " + c.to.String()
}

// kind is the same for clicks of which the crawler needs to try only one. Tabs and chips combine
// into thousands of filters, so it tries each of them once for a path.
func (c click) kind() string {
	label := wholeNumber.ReplaceAllString(pageText(c.on), "N")
	switch {
	case c.refines():
		return c.to.Path + " " + label
	case isBulkButton(c): // one that loses a part of its filter would look like another page's
		return shapeOf(c.from.url) + " " + label + " " + shapeOf(c.to)
	}
	return shapeOf(c.to) + " " + c.posted.Encode()
}

// shapeOf returns a URL without the names, IDs and times in its query.
func shapeOf(u *url.URL) string {
	q := u.Query()
	for name := range q {
		if name != "status" && q.Get(name) != "" {
			q.Set(name, "x")
		}
	}
	return u.Path + "?" + q.Encode()
}

// refines reports whether the click is on a tab, a chip or the button of a filter.
func (c click) refines() bool {
	return c.from.url.Path == c.to.Path && c.posted == nil && enclosing(c.on, "header") == nil
}

// leadsBack reports whether the click leads from a confirmation back to a list.
func (c click) leadsBack() bool {
	return c.from != nil && isConfirmation(c.from.url) && path.Base(c.to.Path) == "messages"
}

type crawledPage struct {
	url  *url.URL
	root *html.Node
}

// clicks returns everything that a user can do on the page without changing anything.
func (p *crawledPage) clicks(t *testing.T) (all []click) {
	for n := range p.root.Descendants() {
		switch form := enclosing(n, "form"); {
		case n.Type != html.ElementNode:
		case n.Data == "a" && attribute(n, "href") != "" && attribute(n, "href")[0] != '#':
			all = append(all, click{to: p.target(t, attribute(n, "href")), on: n, from: p})
		case n.Data == "button" && form != nil:
			all = append(all, p.submissions(t, form, n)...)
		}
	}
	return all
}

func (p *crawledPage) target(t *testing.T, link string) *url.URL {
	to, err := p.url.Parse(link)
	require.NoError(t, err)
	to.Fragment = ""
	return to
}

// submissions returns the requests of a button: one as the form is, and one with a ticked message.
func (p *crawledPage) submissions(t *testing.T, form, button *html.Node) (all []click) {
	to := p.target(t, cmp.Or(attribute(button, "formaction"), attribute(form, "action")))
	fields := url.Values{}
	var checkbox *html.Node
	for n := range form.Descendants() {
		switch name := attribute(n, "name"); {
		case attribute(n, "type") == "checkbox":
			checkbox = n
		case name == "text":
			fields.Add(name, "order")
		case name != "" && (n.Data == "input" || n == button):
			fields.Add(name, attribute(n, "value"))
		}
	}
	if attribute(form, "method") == "post" {
		if name := path.Base(to.Path); name != "search" && name != "reveal" {
			return nil
		}
		return []click{{to: to, posted: fields, on: button, from: p}}
	}
	submit := func(ticked *html.Node) {
		to := &url.URL{Path: to.Path, RawQuery: fields.Encode()}
		all = append(all, click{to: to, on: button, from: p, ticked: ticked})
	}
	if !fields.Has("ticked") { // page.js blocks such a button until a message is ticked
		submit(nil)
	}
	if checkbox != nil {
		fields.Add(attribute(checkbox, "name"), attribute(checkbox, "value"))
		submit(checkbox)
	}
	return all
}

var messagePath = regexp.MustCompile(`/messages/\d+$`)

// listed returns the paths of the messages that have a row in a part of the page.
func (p *crawledPage) listed(t *testing.T, part *html.Node) (paths []string) {
	for n := range part.Descendants() {
		if link := attribute(n, "href"); messagePath.MatchString(link) && n.Parent.Data == "th" {
			paths = append(paths, p.target(t, link).Path)
		}
	}
	return paths
}

func enclosing(n *html.Node, tag string) *html.Node {
	for outer := range n.Ancestors() {
		if outer.Data == tag {
			return outer
		}
	}
	return nil
}

// crawler is a user who tries every link and button, but confirms nothing.
type crawler struct {
	t     *testing.T
	site  http.Handler
	pages map[string]*crawledPage // by request; nil after an error

	reached map[string]bool // the paths of the pages, with N for each number
	pressed map[string]bool // the buttons that counted messages, with and without their list's statuses
}

// tryEverything follows one click of each kind, on all pages to which the start leads.
func tryEverything(t *testing.T, site http.Handler, start string) *crawler {
	c := &crawler{t, site, map[string]*crawledPage{}, map[string]bool{}, map[string]bool{}}
	first, err := url.Parse(start)
	require.NoError(t, err)
	seen := map[string]bool{}
	for queue := []click{{to: first}}; len(queue) > 0; queue = queue[1:] {
		step := queue[0]
		page := c.load(step)
		if page == nil {
			continue
		}
		if isBulkButton(step) {
			c.checkConfirmation(step, page)
		}
		for _, next := range page.clicks(t) {
			if next.leadsBack() {
				c.load(next)
			} else if kind := next.kind(); !seen[kind] {
				seen[kind] = true
				queue = append(queue, next)
			}
		}
	}
	t.Logf("%d requests", len(c.pages))
	return c
}

func isConfirmation(u *url.URL) bool { return texts[Verb(path.Base(u.Path))].Name != "" }

func isBulkButton(c click) bool {
	return isConfirmation(c.to) && strings.Contains(pageText(c.on), "…")
}

var wholeNumber = regexp.MustCompile(`\b\d+\b`)

// load returns the page to which a click leads. If that is an error, it fails the test and returns
// nil.
func (c *crawler) load(step click) *crawledPage {
	key := step.to.String() + " " + step.posted.Encode()
	if page, known := c.pages[key]; known {
		return page
	}
	c.pages[key] = nil
	method := http.MethodGet
	if step.posted != nil {
		method = http.MethodPost
	}
	w := request(c.site, method, step.to.String(), step.posted)
	if w.Code != http.StatusOK {
		c.t.Errorf("status %d: %s", w.Code, step)
		return nil
	}
	root, err := html.Parse(w.Body)
	require.NoError(c.t, err)
	c.reached[wholeNumber.ReplaceAllString(step.to.Path, "N")] = true
	c.pages[key] = &crawledPage{step.to, root}
	return c.pages[key]
}

// checkConfirmation checks that a confirmation is only for messages that its button's page showed.
func (c *crawler) checkConfirmation(step click, page *crawledPage) {
	t, form := c.t, hiddenFields(page.root)
	n, _ := strconv.Atoi(form.Get("count"))
	if n == 0 {
		assert.Contains(t, pageText(page.root), "There is nothing to do", step)
		return
	}
	label := wholeNumber.ReplaceAllString(pageText(step.on), "N")
	c.pressed[label] = true
	c.pressed[label+" "+strings.Join(step.from.url.Query()["status"], ",")] = true

	var shown []string
	switch from := step.from; {
	case strings.Contains(from.url.Path, "/operations/"): // it shows only a filter
		return
	case isConfirmation(from.url): // a redrive offers "Retry now" for a number of messages
		assert.Regexp(t, `\b`+strconv.Itoa(n)+` messages? ha\w+ not failed for good`, pageText(from.root), step)
		return
	case path.Base(from.url.Path) == "failures":
		c.checkGroup(step, n)
		return
	case step.ticked != nil:
		shown = from.listed(t, enclosing(step.ticked, "tr"))
	case strings.Contains(from.url.Path, "/messages/"):
		shown = []string{strings.TrimSuffix(from.url.Path, "/reveal")}
	default:
		shown = from.listed(t, from.root)
	}
	assert.Subset(t, shown, c.selected(page, form), step)
	if path.Base(page.url.Path) == "cancel" && retries(form["status"]) {
		form.Add("status", "processing") // CancelAll counts these, which can become pending again
	}
	assert.LessOrEqual(t, n, len(c.selected(page, form)), step)
}

// selected returns the paths of the messages that the form of a confirmation selects.
func (c *crawler) selected(page *crawledPage, form url.Values) []string {
	list := c.load(click{to: page.target(c.t, "messages?"+filterQuery(form).Encode())})
	require.NotNil(c.t, list)
	return list.listed(c.t, list.root)
}

// checkGroup compares the count of a confirmation with that of its row on the Failures page.
func (c *crawler) checkGroup(step click, n int) {
	row := enclosing(step.on, "tr")
	if strings.Contains(pageText(row), "all types") {
		return
	}
	size := wholeNumber.FindString(pageText(step.on))
	for cell := range row.Descendants() {
		if attribute(cell, "class") == "big" {
			size = pageText(cell)
		}
	}
	shown, err := strconv.Atoi(size)
	require.NoError(c.t, err, step)
	assert.LessOrEqual(c.t, n, shown, step)
}

func namesIn(set map[string]bool) []string { return slices.Sorted(maps.Keys(set)) }
