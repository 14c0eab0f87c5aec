package dashboard

import (
	"bytes"
	"cmp"
	"embed"
	"encoding/json"
	"fmt"
	"html/template"
	"io/fs"
	"log/slog"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"
	"unicode"
)

//go:embed templates
var templateFiles embed.FS

// view is the content of a page. Data is what the template shows, and it is also the JSON of the
// page.
type view struct {
	Template string // name of a file in templates, without .html
	Title    string
	Section  string // the highlighted navigation entry; defaults to the path's first segment
	Live     bool   // the page refreshes its regions that have the attribute data-live
	Status   int    // the HTTP status; zero means 200
	Problem  string // why the page's form was refused
	Data     any
	Parts    parts // in a Fleet, each database's answer; it replaces Data in the JSON
}

func (v view) json() any {
	if v.Parts != nil {
		return v.Parts.json()
	}
	return v.Data
}

// layout is the input of every template.
type layout struct {
	view
	Root    string // relative URL of the overview: "./", "../", …
	site    *site
	request *http.Request
	allowed map[Action]bool // the answers of Authorize, which may need a query for each
}

// URL returns the relative URL of a path of the dashboard. The pairs are names and values of its
// query; those with an empty value are omitted.
func (l layout) URL(path string, pairs ...string) string {
	return l.With(path, queryOfPairs(pairs))
}

func queryOfPairs(pairs []string) url.Values {
	q := url.Values{}
	for i := 0; i+1 < len(pairs); i += 2 {
		if pairs[i+1] != "" {
			q.Add(pairs[i], pairs[i+1])
		}
	}
	return q
}

// With returns the relative URL of a path of the dashboard with a query.
func (l layout) With(path string, q url.Values) string {
	if slices.Contains(typedPaths, path) {
		q = exactly(q)
	}
	if len(q) > 0 {
		path += "?" + q.Encode()
	}
	return l.Root + path
}

// List returns the relative URL of the messages that a filter selects. If the filter has a single
// ID, the URL is that of the message's own page.
func (l layout) List(q url.Values) string {
	if ids := q["id"]; len(ids) == 1 {
		if id, err := strconv.ParseInt(ids[0], 10, 64); err == nil {
			return l.URL("messages/" + strconv.FormatInt(id, 10))
		}
	}
	return l.With("messages", q)
}

// BackToLanes returns the relative URL to which the user returns from a form that changes a lane.
func (l layout) BackToLanes() string {
	return l.Root + l.site.landing(l.request, "lanes", l.request.URL.Query())
}

// Prose splits a text into pieces for the template "prose". Each record that the text mentions
// becomes a link, unless it is the record of the current page.
func (l layout) Prose(text string) []piece {
	found := pieces(text)
	for i, p := range found {
		if page := "messages/" + p.Record; p.Record != "" && l.request.URL.Path != "/"+page {
			found[i].Link = l.URL(page)
		}
	}
	return found
}

// May reports whether the user may perform an action, so that the page can offer it.
func (l layout) May(verb Verb, topic, tenant string) bool {
	action := Action{Verb: verb.right(), Topic: topic, TenantID: tenant}
	allowed, asked := l.allowed[action]
	if !asked {
		allowed = l.site.options.Authorize(l.request, action) == nil
		l.allowed[action] = allowed
	}
	return allowed
}

// Logs reports whether requests for private data are logged.
func (l layout) Logs() bool {
	return l.site.options.Logger.Enabled(l.request.Context(), slog.LevelInfo)
}

// Database returns the name of the page's database in a Fleet, or "".
func (l layout) Database() string { return l.site.database }

// Fleet returns the layout for links from the page of a database to those of its Fleet.
func (l layout) Fleet() layout {
	l.Root += "../../"
	return l
}

// Asset returns the relative URL of a file in assets.
func (l layout) Asset(name string) string { return l.Root + "assets/" + assets[name].name }

// templates returns the template of each page, combined with the layout. They are parsed on first
// use, because a program that imports the package may never show a page.
var templates = sync.OnceValue(parseTemplates)

func parseTemplates() map[string]*template.Template {
	base := template.Must(template.New("layout").Funcs(functions).
		ParseFS(templateFiles, "templates/layout.html", "templates/parts/*.html"))
	pages := map[string]*template.Template{}
	for _, pattern := range []string{"templates/*.html", "templates/fleet/*.html"} {
		files, _ := fs.Glob(templateFiles, pattern) // the patterns are valid, so Glob cannot fail
		for _, file := range files {
			name := strings.TrimSuffix(strings.TrimPrefix(file, "templates/"), ".html")
			// A Fleet's page can use the definitions of the ordinary page with the same name.
			from := cmp.Or(pages[strings.TrimPrefix(name, "fleet/")], base)
			pages[name] = template.Must(template.Must(from.Clone()).ParseFS(templateFiles, file))
		}
	}
	return pages
}

// general returns the handler of a page that covers all topics and tenants. The user must be
// allowed to view all of them, whatever the query says.
func (s *site) general(show func(r *http.Request) (view, error)) http.HandlerFunc {
	return s.render(func(r *http.Request) (view, error) {
		if err := s.authorize(r, Action{Verb: View}); err != nil {
			return view{}, err
		}
		return show(r)
	})
}

// page returns the handler of a page that shows what the query selects. show reads its content.
func (s *site) page(show func(r *http.Request) (view, error)) http.HandlerFunc {
	return s.render(func(r *http.Request) (view, error) {
		if err := s.authorize(r, on(View, r.URL.Query())); err != nil {
			return view{}, err
		}
		return show(r)
	})
}

// render returns a handler that responds with the view that show returns. It checks no permission,
// so show must call authorize.
func (s *site) render(show func(r *http.Request) (view, error)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		v, err := show(r)
		if err != nil {
			s.fail(w, r, err)
			return
		}
		s.show(w, r, cmp.Or(v.Status, http.StatusOK), v)
	}
}

// fail responds with an error, as a page or as JSON.
func (s *site) fail(w http.ResponseWriter, r *http.Request, err error) {
	answer := s.answerTo(r, err)
	title := http.StatusText(answer.status)
	if answer.status == http.StatusBadRequest {
		title = "Nothing was changed"
	}
	s.show(w, r, answer.status, view{
		Template: "error", Title: title, Status: answer.status,
		Data: map[string]string{"error": answer.text},
	})
}

// show writes a page as HTML or as JSON.
func (s *site) show(w http.ResponseWriter, r *http.Request, status int, v view) {
	var body bytes.Buffer
	var err error
	kind := "text/html; charset=utf-8"
	if wantsJSON(r) {
		kind = "application/json"
		err = json.NewEncoder(&body).Encode(v.json())
	} else {
		err = templates()[v.Template].ExecuteTemplate(&body, "layout.html", s.layout(r, v))
		body = *showDirectionMarks(body.String())
	}
	if err != nil {
		s.options.Logger.ErrorContext(r.Context(), "outbox: dashboard page failed", "error", err)
		http.Error(w, "The page cannot be shown.", http.StatusInternalServerError)
		return
	}
	w.Header().Set("Content-Type", kind)
	w.WriteHeader(status)
	_, _ = w.Write(body.Bytes()) // the client may be gone
}

// showDirectionMarks replaces the bidirectional control characters in a page's text with visible
// escapes. Such a character in a topic or a provider's code would otherwise reverse the surrounding
// words. Attributes are left unchanged, because forms send their values back. Tags can be
// recognized by their angle brackets, because templates escape all others.
func showDirectionMarks(page string) *bytes.Buffer {
	shown := bytes.NewBuffer(make([]byte, 0, len(page)))
	inTag := false
	for _, r := range page {
		inTag = r == '<' || inTag && r != '>'
		if !inTag && r > unicode.MaxASCII && unicode.Is(unicode.Bidi_Control, r) {
			fmt.Fprintf(shown, `\u%04x`, r)
		} else {
			shown.WriteRune(r)
		}
	}
	return shown
}

func (s *site) layout(r *http.Request, v view) layout {
	if v.Section == "" {
		v.Section, _, _ = strings.Cut(strings.TrimPrefix(r.URL.Path, "/"), "/")
	}
	return layout{view: v, Root: root(r), site: s, request: r, allowed: map[Action]bool{}}
}

// root returns the relative URL of the overview, seen from the page of the request.
func root(r *http.Request) string {
	if depth := strings.Count(r.URL.Path, "/") - 1; depth > 0 {
		return strings.Repeat("../", depth)
	}
	return "./"
}

// wantsJSON reports whether the client asked for JSON. Browsers ask for HTML first.
func wantsJSON(r *http.Request) bool {
	accept := r.Header.Get("Accept")
	return strings.Contains(accept, "application/json") && !strings.Contains(accept, "text/html")
}

// forPerson is a context key. It marks the JSON requests that a Fleet makes to its databases in
// order to build an HTML page.
type forPerson struct{}

// wantsMore reports whether the response should include an optional part. HTML pages always include
// it, and JSON responses only if the parameter is true.
func wantsMore(r *http.Request, q url.Values, parameter string) bool {
	asked, _ := strconv.ParseBool(q.Get(parameter))
	return asked || !wantsJSON(r) || r.Context().Value(forPerson{}) != nil
}

// goTo redirects a browser to a page, given as a path relative to the overview. A JSON request gets
// data instead. The Location is relative, because the handler does not know the address that the
// browser uses.
func goTo(w http.ResponseWriter, r *http.Request, page string, data any) {
	if wantsJSON(r) {
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(data) // the client may be gone
		return
	}
	w.Header().Set("Location", root(r)+page)
	w.WriteHeader(http.StatusSeeOther)
}
