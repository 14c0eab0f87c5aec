package main

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/example/internal/fakemeta"
)

func (t *tour) tenants(ctx context.Context) error {
	for _, customer := range []string{"ada@example.com", closedMailbox, "grace@example.com"} {
		if _, err := t.announce(ctx, customer); err != nil {
			return err
		}
	}
	began := time.Now()
	t.round(ctx)
	took, least := time.Since(began), 2*time.Second/whatsAppRate
	say("app", "enqueues an email in the DeadLetter function of the topic")
	t.round(ctx)
	records, err := t.show(ctx)
	if err := errors.Join(err,
		same("records", states(records), "sent sent rejected sent"),
		same("reason of the third", lastError(records[2]), "credentials/no_credentials"),
		same("the round respected the rate", took >= least, true),
	); err != nil {
		return err
	}
	say("processor", "the limit is %d a second, so three took at least %d ms",
		whatsAppRate, least.Milliseconds())
	if err := t.report(ctx, records[1], outbox.ReportDelivered); err != nil {
		return err
	}
	return t.fallBack(ctx, records[0])
}

// fallBack has the provider report that a message which it accepted did not arrive.
func (t *tour) fallBack(ctx context.Context, record outbox.Record) error {
	for range 2 { // providers repeat their webhooks
		if err := t.report(ctx, record, outbox.ReportFailed); err != nil {
			return err
		}
	}
	say("app", "enqueues one email in the Undelivered function of the topic")
	return same("emails sent instead", t.round(ctx).Sent, 1)
}

func (t *tour) loseReply(ctx context.Context) error {
	order := Order{
		Tenant: "south", Customer: "alan@example.com", Phone: "+1 202 555 0104", Product: "tea",
		Quantity: 1,
	}
	if err := t.shop.Place(ctx, &order); err != nil {
		return err
	}
	say("app", "places order %d", order.ID)
	t.round(ctx)
	receipt, err := t.announce(ctx, order.Customer)
	if err != nil {
		return err
	}
	t.whatsapp.LoseReplies(1)
	first := t.round(ctx)
	record, err := t.showOne(ctx, receipt.ID)
	second := t.round(ctx)
	say("processor", "another round: %d claimed; a retry might send it twice", second.Claimed)
	if err := errors.Join(err,
		same("failed", first.Failed, 1),
		same("reason", lastError(record), "outcome_unknown/no_answer"),
		same("claimed by another round", second.Claimed, 0),
		same("the external id", orNone(record.ExternalID), "none"),
	); err != nil {
		return err
	}
	// The report shows an operator that the message arrived.
	return t.report(ctx, record, outbox.ReportDelivered)
}

// announce tells a customer that the courier is near.
func (t *tour) announce(ctx context.Context, customer string) (outbox.Receipt, error) {
	order, err := t.orderOf(ctx, customer)
	if err != nil {
		return outbox.Receipt{}, err
	}
	receipt, err := t.shop.Announce(ctx, order.ID)
	if err == nil {
		say("app", "tells the customer of order %d, tenant %s, that the courier is near: record %d",
			order.ID, order.Tenant, receipt.ID)
	}
	return receipt, err
}

// report sends a delivery report for the message of a record and checks that the record stores
// it. The report contains the reference that the transport sent. It therefore finds the record even
// if the reply with the external id was lost.
func (t *tour) report(ctx context.Context, record outbox.Record, status outbox.ReportStatus) error {
	arrived := t.whatsapp.To(digits(record.Recipient))
	if err := same("messages for this phone", len(arrived), 1); err != nil {
		return err
	}
	webhook := fakemeta.Webhook{URL: t.webhook, Secret: webhookSecret}
	err := webhook.Report(ctx, arrived[0], string(status), 0)
	if err != nil {
		return err
	}
	say("whatsapp", "posts a signed report to the webhook of the app: %s has status %s",
		arrived[0].ID, status)
	record, err = t.showOne(ctx, record.ID)
	return errors.Join(err, same("the report", reportOf(record), string(status)))
}

// digits returns a phone number as the API writes it.
func digits(phone string) string {
	return strings.Map(func(r rune) rune {
		if r < '0' || r > '9' {
			return -1
		}
		return r
	}, phone)
}
