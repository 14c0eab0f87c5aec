package dashboard

import (
	"cmp"
	"context"
	"log/slog"
	"net/http"
	"net/url"
	"path"
	"strings"

	"github.com/gorm-outbox/outbox/internal/health"
)

// maxForm is the maximum size of a form in bytes. A form may contain the IDs of many records.
const maxForm = 1 << 20

// site is the part of a dashboard that needs no database: routing, security checks and rendering.
type site struct {
	options  Options
	mux      *http.ServeMux
	protect  *http.CrossOriginProtection
	database string // the database's name in a Fleet, and otherwise empty
	// sample returns the most recently attempted records of a topic. It is nil for a Fleet itself.
	sample func(ctx context.Context, topic string) (*health.Sample, error)
}

// init validates the options and sets their defaults.
func (s *site) init(o Options, routes map[string]methods) error {
	switch {
	case o.Authorize == nil:
		return invalid("Authorize is not set; use ReadOnly to allow only viewing")
	case o.Timeout < 0:
		return invalid("Timeout is %v, must not be negative", o.Timeout)
	case o.Timeout == 0:
		o.Timeout = DefaultTimeout
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	*s = site{options: o, mux: http.NewServeMux(), protect: http.NewCrossOriginProtection()}
	for _, origin := range o.TrustedOrigins {
		if err := s.protect.AddTrustedOrigin(origin); err != nil {
			return invalid("TrustedOrigins: %w", err)
		}
	}
	for path, handler := range routes {
		s.mux.Handle(path, handler)
	}
	return nil
}

// methods are the handlers of a path by method.
type methods struct{ get, post http.HandlerFunc }

func (m methods) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	switch {
	case m.get != nil && (r.Method == http.MethodGet || r.Method == http.MethodHead):
		m.get(w, r)
	case m.post != nil && r.Method == http.MethodPost:
		m.post(w, r)
	default:
		var allowed []string
		if m.get != nil {
			allowed = append(allowed, http.MethodGet, http.MethodHead)
		}
		if m.post != nil {
			allowed = append(allowed, http.MethodPost)
		}
		w.Header().Set("Allow", strings.Join(allowed, ", "))
		http.Error(w, "method not allowed", http.StatusMethodNotAllowed)
	}
}

// contentPolicy is the Content-Security-Policy of all pages. Scripts and styles come only from the
// handler, and other sites cannot embed a page.
const contentPolicy = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; " +
	"connect-src 'self'; form-action 'self'; base-uri 'none'; frame-ancestors 'none'"

// serve answers a request, wherever the site is mounted.
func (s *site) serve(w http.ResponseWriter, r *http.Request) {
	header := w.Header()
	header.Set("Content-Security-Policy", contentPolicy)
	header.Set("X-Content-Type-Options", "nosniff")
	header.Set("Referrer-Policy", "same-origin")
	header.Set("Cache-Control", "no-store")
	header.Set("Vary", "Accept")
	// Use the path as it is only if StripPrefix has already removed the prefix.
	if inner := unmount(r); s.knows(inner) || !s.knows(r) {
		r = inner
	}
	if r.URL.Path == "" {
		addSlash(w, r)
		return
	}
	switch err := s.protect.Check(r); {
	case err != nil:
		s.fail(w, r, refusal{http.StatusForbidden, "This form was sent from another site."})
		return
	case !s.knows(r):
		s.fail(w, r, refusal{http.StatusNotFound, "There is no such page."})
		return
	}
	ctx, cancel := context.WithTimeout(r.Context(), s.options.Timeout)
	defer cancel()
	r = r.WithContext(ctx)
	r.Body = http.MaxBytesReader(w, r.Body, maxForm)
	r, err := trimTyped(r)
	if err = cmp.Or(err, checkParameters(r)); err != nil {
		s.fail(w, r, err)
		return
	}
	s.mux.ServeHTTP(w, r)
}

// addSlash redirects from the mount path to the same path with a final slash, without which
// relative links would point outside the dashboard. It takes the path from the request line,
// because [http.StripPrefix] has removed it from the URL.
func addSlash(w http.ResponseWriter, r *http.Request) {
	mount, query, _ := strings.Cut(r.RequestURI, "?")
	to := url.URL{Path: "./" + path.Base(mount) + "/", RawQuery: query}
	w.Header().Set("Location", to.String())
	w.WriteHeader(http.StatusTemporaryRedirect)
}

// knows reports whether the path is one of the dashboard's.
func (s *site) knows(r *http.Request) bool {
	_, pattern := s.mux.Handler(r)
	return pattern != ""
}

// unmount returns a copy of r without the path prefix at which an [http.ServeMux] has mounted the
// handler. It returns r itself if the path does not have that prefix.
func unmount(r *http.Request) *http.Request {
	mount := r.Pattern[max(0, strings.IndexByte(r.Pattern, '/')):] // without method and host
	inner := r.URL.Path
	for segment := range strings.SplitSeq(strings.Trim(mount, "/"), "/") {
		if strings.HasSuffix(segment, "...}") {
			break
		}
		first, rest, found := strings.Cut(strings.TrimPrefix(inner, "/"), "/")
		if !found || first != segment && !strings.HasPrefix(segment, "{") {
			return r
		}
		inner = "/" + rest
	}
	r = r.Clone(r.Context())
	r.URL.Path, r.URL.RawPath = inner, ""
	return r
}
