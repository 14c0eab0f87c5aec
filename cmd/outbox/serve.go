package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os/user"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/dashboard"
	"gorm.io/gorm"
)

const (
	// headerTimeout is how long a client may take to send the header of a request.
	headerTimeout = 10 * time.Second
	// shutdownTimeout is how long requests may take to end after an interrupt. Browsers open
	// connections in advance, and each of them takes all of this time.
	shutdownTimeout = 2 * time.Second
)

var serveCommand = command{
	name: "serve",
	does: "serve the web dashboard",
	body: `
The dashboard shows what the other commands print, and can redrive, cancel, purge and pause.
The command prints a single-use URL. The browser that opens it has access until you stop the
command with Ctrl+C. To use it from another machine, forward the port: "ssh -L
8025:127.0.0.1:8025 HOST". Without --reveal, no page shows payloads, headers, recipients or error
texts. Each change is logged to stderr. With several --dsn flags, one dashboard shows all the
databases. JSON: {url}.`,
	example: "outbox serve --read-only",
	joint:   true,
	setup: func(c *call) func(ctx context.Context) error {
		listen := "127.0.0.1:8025"
		var readOnly, reveal bool
		usage := "listen on this `HOST:PORT`; default: " + listen
		c.flag("listen", usage, false, func(value string) error {
			listen = value
			if _, _, err := net.SplitHostPort(value); err != nil {
				return errors.New("must be a host and a port, like 127.0.0.1:8025")
			}
			return nil
		})
		c.flags.BoolVar(&readOnly, "read-only", false, "allow no changes")
		c.flags.BoolVar(&reveal, "reveal", false,
			"show payloads, headers, recipients and error texts on demand")
		return func(ctx context.Context) error {
			return c.serve(ctx, listen, c.dashboardOptions(readOnly, reveal))
		}
	},
}

// dashboardOptions allows the user of the browser what the user of the command may do.
func (c *call) dashboardOptions(readOnly, reveal bool) dashboard.Options {
	o := dashboard.Options{
		Authorize: func(*http.Request, dashboard.Action) error { return nil },
		Reveal:    func(*http.Request, outbox.Record) bool { return reveal },
		Plugin:    c.plugin,
		Logger:    slog.New(slog.NewTextHandler(c.stderr, nil)),
	}
	if readOnly {
		o.Authorize = dashboard.ReadOnly
	}
	if u, err := user.Current(); err == nil {
		o.Actor = func(*http.Request) string { return u.Username }
	}
	return o
}

// site is the dashboard of one database or of several.
type site interface {
	http.Handler
	Run(ctx context.Context) error
}

// serve serves the dashboard until ctx ends.
func (c *call) serve(ctx context.Context, listen string, o dashboard.Options) error {
	dbs := map[string]*gorm.DB{}
	defer func() {
		for _, db := range dbs {
			disconnect(db)
		}
	}()
	pages, err := c.openSite(ctx, dbs, o)
	if err != nil {
		return err
	}
	return c.publish(ctx, listen, pages)
}

// openSite adds the databases to dbs, and returns their dashboard.
func (c *call) openSite(
	ctx context.Context, dbs map[string]*gorm.DB, o dashboard.Options,
) (site, error) {
	if len(c.dsns) < 2 {
		if err := c.openAs(ctx, "", dbs); err != nil {
			return nil, err
		}
		return dashboard.New(dbs[""], o)
	}
	names, err := c.names(ctx)
	if err != nil {
		return nil, err
	}
	for i, name := range names {
		c.dsn = c.dsns[i]
		if err := c.openAs(ctx, name, dbs); err != nil {
			return nil, fmt.Errorf("%s: %w", name, err)
		}
	}
	return dashboard.NewFleet(dbs, o)
}

// openAs adds the current database to dbs. It reports a missing table at once.
func (c *call) openAs(ctx context.Context, name string, dbs map[string]*gorm.DB) error {
	db, err := c.reach(ctx)
	if err == nil {
		dbs[name] = db
		_, err = c.plugin.Lanes(db)
	}
	return c.hint(err)
}

// publish prints the URL of the pages, and serves them until ctx ends.
func (c *call) publish(ctx context.Context, listen string, pages site) error {
	listener, err := net.Listen("tcp", listen)
	if err != nil {
		return err
	}
	defer func() { _ = listener.Close() }() // the server has closed it, unless print fails
	host, _, _ := net.SplitHostPort(listen)
	addr := listener.Addr().(*net.TCPAddr)
	auth := newAuthenticator(host, addr.Port, pages)
	err = c.print(map[string]string{"url": auth.url()}, func(w io.Writer) {
		_, _ = fmt.Fprintf(w, "open %s\n", auth.url())
	})
	if err != nil {
		return err
	}
	if !addr.IP.IsLoopback() {
		c.note("the connection is not encrypted, and other machines can read it")
	}
	background, stop := context.WithCancel(ctx)
	sampled := make(chan error, 1)
	go func() { sampled <- pages.Run(background) }()
	err = answer(ctx, listener, auth)
	stop()
	return errors.Join(err, <-sampled)
}

// answer answers requests until ctx ends, and then waits for those that have begun.
func answer(ctx context.Context, listener net.Listener, handler http.Handler) error {
	server := &http.Server{Handler: handler, ReadHeaderTimeout: headerTimeout}
	failed := make(chan error, 1)
	go func() { failed <- server.Serve(listener) }()
	select {
	case err := <-failed:
		return err
	case <-ctx.Done():
	}
	grace, cancel := context.WithTimeout(context.WithoutCancel(ctx), shutdownTimeout)
	defer cancel()
	if server.Shutdown(grace) != nil {
		_ = server.Close() // ends the connections that are still open
	}
	return nil
}
