package main

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"net/mail"
	"time"

	"github.com/gorm-outbox/outbox"
	"gorm.io/gorm"
)

// serve handles requests until ctx is done.
func serve(ctx context.Context, addr string, handler http.Handler) error {
	server := &http.Server{Addr: addr, Handler: handler, ReadTimeout: 10 * time.Second}
	failed := make(chan error, 1)
	go func() { failed <- server.ListenAndServe() }()
	select {
	case err := <-failed:
		return err
	case <-ctx.Done():
	}
	// The processor stops afterwards, and may need the rest of the grace period.
	finishing, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	if err := server.Shutdown(finishing); err != nil {
		return server.Close()
	}
	return nil
}

func routes(a *app) http.Handler {
	mux := http.NewServeMux()
	mux.Handle("POST /signup", form(func(r *http.Request, address string) error {
		return a.signUp(r.Context(), &User{Email: address, Name: r.FormValue("name")})
	}))
	mux.Handle("POST /login-code", form(func(r *http.Request, address string) error {
		return a.requestLoginCode(r.Context(), address)
	}))
	mux.Handle("POST /contact", form(func(r *http.Request, address string) error {
		return a.contact(r.Context(), address, r.FormValue("text"))
	}))
	return mux
}

// form handles a form with the field "email". It checks the address, because the outbox would
// reject a malformed one only at delivery.
func form(handle func(r *http.Request, address string) error) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		mailbox, err := mail.ParseAddress(r.FormValue("email"))
		if err != nil {
			http.Error(w, "email must be one address", http.StatusBadRequest)
			return
		}
		switch err := handle(r, mailbox.Address); {
		case err == nil:
			w.WriteHeader(http.StatusAccepted)
		case errors.Is(err, gorm.ErrDuplicatedKey):
			http.Error(w, "the address is taken", http.StatusConflict)
		case errors.Is(err, outbox.ErrInvalid):
			http.Error(w, "a field is too long or invalid", http.StatusBadRequest)
		default:
			slog.Error("request failed", "route", r.Pattern, "error", err)
			http.Error(w, "internal error", http.StatusInternalServerError)
		}
	}
}
