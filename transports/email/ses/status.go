// Package ses receives the delivery reports of Amazon SES, which come through Amazon SNS. E-mails
// are sent through SES with package email/smtp.
//
// Set up an SNS topic and let SES publish to it, as notifications of an identity or as events of a
// configuration set. Subscribe the address of the [StatusHandler] to the topic, with the protocol
// HTTPS and without raw message delivery, which has no signatures. The handler confirms the
// subscription.
package ses

import (
	"context"
	"log/slog"
	"net/http"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/transports/internal/provider"
	"gorm.io/gorm"
)

// StatusConfig configures a [StatusHandler]. DB and TopicARNs are required.
type StatusConfig struct {
	// DB is the database that contains the outbox.
	DB *gorm.DB
	// TopicARNs are the SNS topics to which SES publishes, "arn:aws:sns:eu-west-1:…". Messages of
	// other topics are refused, also if Amazon has signed them.
	TopicARNs []string
	// Client gets the certificate of a signature and confirms subscriptions, only from the SNS
	// endpoint in the region of the topic. StatusHandler uses a copy that follows no redirects. Nil
	// means a client with its own connections and a timeout of one minute.
	Client *http.Client
	// Plugin selects the outbox if DB contains several. Nil means the only one.
	Plugin *outbox.Plugin
	// OnError, if not nil, is called with the cause of every failure that gets status 500. The
	// error may contain private data.
	OnError func(context.Context, error)
	// Logger logs why a report was not recorded, without its content. Nil means no logging.
	Logger *slog.Logger
}

// StatusHandler returns the endpoint for SNS. It stores each report on its record; see
// outbox.RecordReport. It stores Delivery, Bounce and Complaint, and stores Reject as failed. A
// repeated message changes nothing. It finds the record by the id that SES returns over SMTP, which
// email/smtp stores as the external id. An unknown id gets status 500 during the first minute after
// its event, because the worker may not have stored it yet.
//
// SES reports an automatic reply as a bounce of the type Transient/General. Such a bounce is stored
// with the time at which the e-mail was sent, so that it does not replace a Delivery.
//
// By default SNS repeats a message only three times, 20 seconds apart. Set a longer delivery policy
// on the subscription, or reports are lost while the application is down for two minutes.
//
// The handler responds with
//
//   - 200 if the report is stored or irrelevant, or about an e-mail that is not from this outbox,
//     and if a subscription is confirmed;
//   - 400 if the body is not a message of SNS, or does not contain an event of SES;
//   - 401 if the topic is another one, or if the signature is missing or wrong;
//   - 500 if the database fails, or if SNS does not return the certificate or does not confirm the
//     subscription, so that SNS tries again.
//
// If cfg is invalid, StatusHandler returns an [outbox.ErrInvalid] that lists every problem.
func StatusHandler(cfg StatusConfig) (http.Handler, error) {
	hosts, err := endpoints(cfg.TopicARNs)
	s := &subscriber{hosts: hosts, client: provider.Client(cfg.Client)}
	reports := provider.Reports{
		DB: cfg.DB, Plugin: cfg.Plugin, Logger: cfg.Logger, OnError: cfg.OnError,
		ByExternalID: true,
	}
	read := func(r *http.Request, body []byte) ([]outbox.DeliveryReport, error) {
		return s.receive(r.Context(), body)
	}
	return provider.StatusHandler("ses", reports, err, read)
}
