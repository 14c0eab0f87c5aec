package main

import (
	"crypto/rand"
	"encoding/base64"
	"log/slog"
	"net/url"
	"os"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/policy"
	"gorm.io/gorm"
	"gorm.io/gorm/clause"
	"gorm.io/plugin/dbresolver"
)

// Endpoint is a URL at which a shop receives webhooks.
type Endpoint struct {
	TenantID string `json:"-"`      // the shop
	URL      string `json:"url"`    // may contain a token, so it is never logged
	Secret   string `json:"secret"` // with which the shop verifies the signatures
}

// valid checks only the form of the URL. The transport checks its address each time it connects,
// because the shop can change its DNS records at any time.
func (e Endpoint) valid() bool {
	u, err := url.Parse(e.URL)
	if err != nil || u.Hostname() == "" || u.User != nil || len(e.URL) > 2000 {
		return false
	}
	https := u.Scheme == "https" && (u.Port() == "" || u.Port() == "443")
	local := u.Scheme == "http" && u.Host == os.Getenv("DEV_WEBHOOK_ADDR")
	return (https || local) && identifier.MatchString(e.TenantID)
}

// addEndpoint registers a URL unless the shop has it already, and returns it with its secret.
func addEndpoint(db *gorm.DB, e Endpoint) (stored Endpoint, err error) {
	key := make([]byte, 32)
	rand.Read(key)
	e.Secret = "whsec_" + base64.StdEncoding.EncodeToString(key)
	if err := db.Clauses(clause.OnConflict{DoNothing: true}).Create(&e).Error; err != nil {
		return stored, err
	}
	// A replica may not have the endpoint yet. Without dbresolver, leave out the clause.
	err = db.Clauses(dbresolver.Write).
		Take(&stored, "tenant_id = ? AND url = ?", e.TenantID, e.URL).Error
	return stored, err
}

// toEndpoints turns a webhook into one message for each of the shop's endpoints.
func toEndpoints(tx *gorm.DB, m outbox.Message) ([]outbox.Message, error) {
	if m.Topic != "webhook" {
		return []outbox.Message{m}, nil
	}
	var endpoints []Endpoint
	err := tx.Where("tenant_id = ?", m.TenantID).Find(&endpoints).Error
	var copies []outbox.Message
	for _, endpoint := range endpoints {
		m.Recipient = endpoint.URL
		copies = append(copies, m)
	}
	return copies, err
}

// endpointSecrets returns the secret for a webhook, or drops it if its endpoint has been removed.
func endpointSecrets(db *gorm.DB, d outbox.Delivery) (secrets []string, err error) {
	// A replica may not have the endpoint yet. Without dbresolver, leave out the clause.
	err = db.Clauses(dbresolver.Write).Model(&Endpoint{}).
		Where("tenant_id = ? AND url = ?", d.TenantID, d.Recipient).Pluck("secret", &secrets).Error
	if err == nil && len(secrets) == 0 {
		err = policy.Failure{Category: policy.CategorySuppressed, Code: "endpoint_removed"}
	}
	return secrets, err
}

// removeEndpoint removes an endpoint that has responded with 410 Gone.
func removeEndpoint(db *gorm.DB, d outbox.Delivery) {
	err := db.Delete(&Endpoint{}, "tenant_id = ? AND url = ?", d.TenantID, d.Recipient).Error
	if err != nil { // its next response gives another chance
		slog.Error("removing an endpoint failed", "record", d.ID, "error", err)
	}
}
