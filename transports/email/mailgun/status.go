// Package mailgun receives the delivery reports of Mailgun. E-mails are sent through it with
// package email/smtp.
package mailgun

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"slices"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/transports/internal/provider"
	"gorm.io/gorm"
)

// StatusConfig configures a [StatusHandler]. DB and SigningKeys are required.
type StatusConfig struct {
	// DB is the database that contains the outbox.
	DB *gorm.DB
	// SigningKeys are the HTTP webhook signing keys of the account. A signature must match one of
	// them. While a key is being replaced, set both the old and the new one.
	SigningKeys []string
	// Plugin selects the outbox if DB contains several. Nil means the only one.
	Plugin *outbox.Plugin
	// OnError, if not nil, is called with the cause of every failure that gets status 500. The
	// error may contain private data.
	OnError func(context.Context, error)
	// Logger logs why a report was not recorded, without its content. Nil means no logging.
	Logger *slog.Logger
}

// StatusHandler returns the endpoint for Mailgun's webhooks. It stores each report on its record;
// see outbox.RecordReport. It stores the events delivered and complained, stores a permanent
// failure as bounced if the recipient's server refused the e-mail, and stores other permanent
// failures and the event rejected as failed. A repeated webhook changes nothing.
//
// It finds the record by the user variable "outbox", which email/smtp adds to e-mails for Mailgun's
// hosts, and otherwise by the Message-ID. An unknown Message-ID gets status 500 during the first
// minute after its event, because the worker may not have stored it yet.
//
// The handler responds with
//
//   - 200 if the report is stored or irrelevant, or about an e-mail that is not from this outbox;
//   - 400 if the body is not an event;
//   - 401 if the signature is missing, wrong or older than 12 hours. Mailgun repeats webhooks for
//     eight hours. A signature does not cover the event, so keep the address of the endpoint on
//     https;
//   - 500 if the database fails, so that Mailgun tries again. It does not repeat delivered.
//
// If cfg is invalid, StatusHandler returns an [outbox.ErrInvalid] that lists every problem.
func StatusHandler(cfg StatusConfig) (http.Handler, error) {
	var err error
	if len(cfg.SigningKeys) == 0 || slices.Contains(cfg.SigningKeys, "") {
		err = errors.New("SigningKeys is empty, or one of them is")
	}
	keys := slices.Clone(cfg.SigningKeys)
	reports := provider.Reports{
		DB: cfg.DB, Plugin: cfg.Plugin, Logger: cfg.Logger, OnError: cfg.OnError,
		ByExternalID: true,
	}
	read := func(_ *http.Request, body []byte) ([]outbox.DeliveryReport, error) {
		return parseWebhook(keys, body, time.Now())
	}
	return provider.StatusHandler("mailgun", reports, err, read)
}
