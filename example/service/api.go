package main

import (
	"encoding/json"
	"log/slog"
	"net/http"
	"time"

	"github.com/gorm-outbox/outbox/transports/email/postmark"
	"gorm.io/gorm"
)

// publicServer serves the API for the storefront, and receives the mail provider's reports.
func publicServer(db *gorm.DB) (*http.Server, error) {
	reports, err := postmark.StatusHandler(postmark.StatusConfig{
		DB: db, Username: "postmark", Password: mustEnv("REPORTS_PASSWORD"), Logger: slog.Default(),
	})
	if err != nil {
		return nil, err
	}
	shops := http.NewServeMux()
	shops.HandleFunc("PUT /shops/{shop}/orders/{id}", api{db}.putOrder)
	shops.HandleFunc("POST /shops/{shop}/endpoints", api{db}.postEndpoint)

	mux := http.NewServeMux()
	mux.Handle("/shops/", requireLogin(mustEnv("API_USERS"), http.MaxBytesHandler(shops, 16<<10)))
	mux.Handle("POST /reports/postmark", reports)
	mux.HandleFunc("GET /healthz", func(http.ResponseWriter, *http.Request) {})
	return newServer(mustEnv("PUBLIC_ADDR"), http.TimeoutHandler(mux, 10*time.Second, "")), nil
}

type api struct{ db *gorm.DB }

func (a api) putOrder(w http.ResponseWriter, r *http.Request) {
	order := Order{TenantID: r.PathValue("shop"), ID: r.PathValue("id")}
	if err := json.NewDecoder(r.Body).Decode(&order); err != nil || !order.valid() {
		http.Error(w, "invalid order", http.StatusBadRequest)
		return
	}
	if err := placeOrder(a.db.WithContext(r.Context()), order); err != nil {
		fail(w, r, err)
		return
	}
	w.WriteHeader(http.StatusNoContent)
}

func (a api) postEndpoint(w http.ResponseWriter, r *http.Request) {
	endpoint := Endpoint{TenantID: r.PathValue("shop")}
	if err := json.NewDecoder(r.Body).Decode(&endpoint); err != nil || !endpoint.valid() {
		http.Error(w, "invalid endpoint", http.StatusBadRequest)
		return
	}
	endpoint, err := addEndpoint(a.db.WithContext(r.Context()), endpoint)
	if err != nil {
		fail(w, r, err)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(endpoint) // fails only if the client has gone
}

func fail(w http.ResponseWriter, r *http.Request, err error) {
	slog.Error("request failed", "route", r.Pattern, "error", err)
	http.Error(w, "try again later", http.StatusServiceUnavailable)
}
