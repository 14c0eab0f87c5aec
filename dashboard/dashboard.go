// Package dashboard shows an outbox in the browser: which messages wait, which have failed and why,
// and the actions that repair them. It is an [http.Handler] of the application:
//
//	h, err := dashboard.New(db, dashboard.Options{Authorize: dashboard.ReadOnly})
//	mux.Handle("/outbox/", requireAdmin(h))
//
// # Authentication
//
// The dashboard does not authenticate anyone. Put the authentication of the application in front of
// it, such as requireAdmin above. Options.Authorize then decides what the user may do.
//
// # Mounting
//
// The handler works below any path of an [http.ServeMux]. For another router, remove the prefix
// with [http.StripPrefix]. All links are relative, so a proxy may change the prefix.
//
// # Several databases
//
// [NewFleet] shows the outboxes of several databases or shards as one.
//
// # Private data
//
// Pages do not contain payloads, headers and recipients, unless Options.Reveal allows it.
//
// # JSON
//
// Each page is also available as JSON, with the header "Accept: application/json".
package dashboard

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"sync"
	"time"

	"github.com/gorm-outbox/outbox"
	"gorm.io/gorm"
)

// DefaultTimeout is the default of [Options].Timeout.
const DefaultTimeout = 5 * time.Second

// Options are the settings of a dashboard. Only Authorize is required.
type Options struct {
	// Authorize decides whether the user of a request may perform an action. An error refuses it.
	// It is called for every page and again for every change. It is also called to decide which
	// actions a page offers, so it must not have side effects. Use [ReadOnly] to allow only
	// viewing.
	Authorize func(r *http.Request, a Action) error
	// Reveal decides whether the user of a request may see the recipient, the payload and the
	// headers of a record. These fields are not set in the record that it receives. The user still
	// has to ask for them, and each such request is logged. Nil: nobody may see them.
	Reveal func(r *http.Request, record outbox.Record) bool
	// Actor returns the name of the user of a request, for the log and for the notes of pauses.
	// Nil: the log has no names.
	Actor func(r *http.Request) string
	// Plugin selects the outbox if the database has several. Zero: the only one or the default one.
	Plugin outbox.Plugin
	// Logger receives one line for each change and each revealed record, and the errors of the
	// database. Nil: nothing is logged.
	Logger *slog.Logger
	// TrustedOrigins are other origins that may send forms to the dashboard, such as
	// "https://admin.example.com". They are needed only if a proxy changes the Host header.
	TrustedOrigins []string
	// Timeout limits the database queries of one page. Zero: [DefaultTimeout].
	Timeout time.Duration
}

// Handler serves the dashboard. Use [New] to create one.
type Handler struct {
	site
	db       *gorm.DB
	overview statistics

	tenants    tenantShares
	operations operations
	noMinutes  sync.Once // for its line in the log
}

// New returns a dashboard of the outbox in db. It returns [outbox.ErrInvalid] for invalid options,
// and [outbox.ErrNotInstalled] if db has no such outbox.
func New(db *gorm.DB, o Options) (*Handler, error) {
	h := &Handler{}
	if err := h.init(o, h.routes()); err != nil {
		return nil, err
	}
	// An empty filter is refused before any SQL, but after the search for the outbox.
	if _, err := o.Plugin.Count(db, outbox.Filter{}); errors.Is(err, outbox.ErrNotInstalled) {
		return nil, fmt.Errorf("dashboard: %w", err)
	}
	h.db = db.Session(&gorm.Session{NewDB: true})
	return h, nil
}

// ServeHTTP implements [http.Handler].
func (h *Handler) ServeHTTP(w http.ResponseWriter, r *http.Request) { h.serve(w, r) }

func invalid(format string, args ...any) error {
	return fmt.Errorf("%w: dashboard: %w", outbox.ErrInvalid, fmt.Errorf(format, args...))
}

// Run collects the samples of the charts and performs the bulk actions until ctx ends. It then
// stops the running action, and returns nil.
//
// Without Run, the charts contain only the times at which somebody looked at the overview. A bulk
// action ends with the request that began it, after 20 seconds at most, and can be repeated for the
// rest.
func (h *Handler) Run(ctx context.Context) error {
	defer h.operations.serve(ctx)()
	ticker := time.NewTicker(sampleInterval)
	defer ticker.Stop()
	for {
		if _, err := h.stats(ctx); err != nil && ctx.Err() == nil {
			h.options.Logger.WarnContext(ctx, "outbox: dashboard has no sample", "error", err)
		}
		select {
		case <-ctx.Done():
			return nil
		case <-ticker.C:
		}
	}
}
