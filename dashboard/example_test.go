package dashboard_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"

	"github.com/glebarez/sqlite"
	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/dashboard"
	"gorm.io/gorm"
)

func Example() {
	db, err := gorm.Open(sqlite.Open("file:/readonly?vfs=memdb"), &gorm.Config{})
	check(err)
	check(db.Use(outbox.Plugin{}))
	mux, logger := http.NewServeMux(), slog.Default()
	ctx, stop := context.WithCancel(context.Background())
	defer stop()

	h, err := dashboard.New(db, dashboard.Options{
		Authorize: dashboard.ReadOnly,
		Logger:    logger,
	})
	check(err)
	go h.Run(ctx) // optional: charts without gaps
	mux.Handle("/outbox/", requireAdmin(h))

	fmt.Println(open(mux, "admin", "/outbox/"))
	fmt.Println(open(mux, "admin", "/outbox/pause"))
	// Output:
	// 200 <title>Overview · Outbox</title>
	// 403 <title>Forbidden · Outbox</title>
}

// The application authenticates its users. Here, everyone may view, and admins may also pause,
// redrive, cancel, purge and see private data.
func ExampleNew() {
	db, err := gorm.Open(sqlite.Open("file:/example?vfs=memdb"), &gorm.Config{})
	check(err)
	check(db.Use(outbox.Plugin{}))

	user := func(r *http.Request) string { name, _, _ := r.BasicAuth(); return name }
	h, err := dashboard.New(db, dashboard.Options{
		Authorize: func(r *http.Request, a dashboard.Action) error {
			if a.Verb == dashboard.View || user(r) == "admin" {
				return nil
			}
			return errors.New("only admins may change something")
		},
		Reveal: func(r *http.Request, _ outbox.Record) bool { return user(r) == "admin" },
		Actor:  user,
		Logger: slog.Default(),
	})
	check(err)
	mux := http.NewServeMux()
	mux.Handle("/outbox/", requireAdmin(h))

	fmt.Println(open(mux, "ana", "/outbox/"))
	fmt.Println(open(mux, "ana", "/outbox/pause"))
	fmt.Println(open(mux, "admin", "/outbox/pause"))
	fmt.Println(open(mux, "", "/outbox/"))
	// Output:
	// 200 <title>Overview · Outbox</title>
	// 403 <title>Forbidden · Outbox</title>
	// 200 <title>Pause · Outbox</title>
	// 401
}

// requireAdmin stands in for the application's authentication.
func requireAdmin(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if _, _, ok := r.BasicAuth(); !ok {
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		next.ServeHTTP(w, r)
	})
}

// open returns the status and the title of a page.
func open(h http.Handler, user, path string) string {
	r := httptest.NewRequest(http.MethodGet, path, nil)
	if user != "" {
		r.SetBasicAuth(user, "secret")
	}
	w := httptest.NewRecorder()
	h.ServeHTTP(w, r)
	for line := range strings.Lines(w.Body.String()) {
		if strings.HasPrefix(line, "<title>") {
			return fmt.Sprint(w.Code, " ", strings.TrimSpace(line))
		}
	}
	return fmt.Sprint(w.Code)
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}
