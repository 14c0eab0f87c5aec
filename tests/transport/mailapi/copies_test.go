package mailapi

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/outboxtest/sqlitetest"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/gorm-outbox/outbox/transports/email"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

const (
	customerBox = `"Müller, Ana" <Ana@Bücher.example>`
	asReported  = "ana@xn--bcher-kva.example"
	customerID  = "user-7"
	accountant  = "accountant@example.test"
	archive     = "archive@shop.example"
	forwarded   = "ana@elsewhere.example"
)

var invoice = email.Message{Subject: "Invoice", Text: "Thanks", Cc: []string{accountant}, Bcc: []string{archive}}

// sentEmail is an email to the customer that a provider has accepted.
type sentEmail struct {
	t           *testing.T
	db          *gorm.DB
	report      reporter
	at          time.Time // of the last event
	undelivered int       // calls of the function
}

// send sends an email to the customer, whose record has the given recipient.
func (p provider) send(t *testing.T, recipient string, m email.Message) *sentEmail {
	sender, report := p(t)
	s := &sentEmail{t: t, report: report, at: time.Now().Add(-time.Hour)}
	s.db = sqlitetest.Open(t, outbox.Plugin{Undelivered: map[string]func(*gorm.DB, outbox.Record) error{
		"email": func(*gorm.DB, outbox.Record) error { s.undelivered++; return nil },
	}})
	transport := newTransport(t, sender, m)
	lookUp := outbox.TransportFunc(func(ctx context.Context, d outbox.Delivery) (string, error) {
		d.Recipient = customerBox
		return transport.Send(ctx, d)
	})
	rig.Enqueue(t, s.db, outbox.Message{Topic: "email", Type: "invoice", Recipient: recipient})
	processor, err := outbox.NewProcessor(s.db, outbox.ProcessorConfig{
		Transports: map[string]outbox.Transport{"email": lookUp},
	})
	require.NoError(t, err)
	require.Equal(t, 1, processor.ProcessOnce(t.Context()).Sent)
	return s
}

// after posts an event that is later than all before it, and returns the record's report.
func (s *sentEmail) after(e event) outbox.ReportStatus {
	s.t.Helper()
	s.at = s.at.Add(time.Minute)
	e.at = s.at
	require.Equal(s.t, 200, s.report(s.db, e))
	if status := rig.Records(s.t, s.db)[0].ReportStatus; status != nil {
		return *status
	}
	return ""
}

// requireOnlyTheCustomerCounts plays the reports of an invoice whose addresses are all dead.
func (s *sentEmail) requireOnlyTheCustomerCounts(bare bool) {
	s.t.Helper()
	for _, address := range []string{accountant, archive, "member-of-the-archive@shop.example"} {
		for _, outcome := range []int{delivered, bounced, complained} {
			require.Empty(s.t, s.after(event{outcome: outcome, address: address, bare: bare}), address)
		}
	}
	require.Zero(s.t, s.undelivered)
	for _, c := range []struct {
		outcome int
		address string
		want    outbox.ReportStatus
	}{
		{delivered, asReported, outbox.ReportDelivered},
		{bounced, "ANA@bücher.example", outbox.ReportBounced},
		{delivered, archive, outbox.ReportBounced},
		{complained, "Ana <" + asReported + ">", outbox.ReportComplained},
	} {
		require.Equal(s.t, c.want, s.after(event{outcome: c.outcome, address: c.address, bare: bare}), c.address)
	}
	require.Equal(s.t, 1, s.undelivered)
}

func TestAReportAboutACopyIsIgnored(t *testing.T) {
	for name, p := range providers {
		for _, recipient := range []string{customerBox, customerID} {
			t.Run(name+" to "+recipient, func(t *testing.T) {
				p.send(t, recipient, invoice).requireOnlyTheCustomerCounts(false)
			})
		}
	}
}

func TestWithoutCopiesABounceMayNameAnyAddress(t *testing.T) {
	toItself := plain
	toItself.Bcc = []string{asReported}
	for name, p := range providers {
		for _, m := range []email.Message{plain, toItself} {
			got := p.send(t, customerBox, m).after(event{outcome: bounced, address: forwarded})
			require.Equal(t, outbox.ReportBounced, got, name)
		}
	}
}

func TestAFailureOfTheWholeEmailIsAlwaysStored(t *testing.T) {
	for _, name := range []string{"ses", "mailgun", "resend"} {
		for _, bare := range []bool{false, true} {
			s := providers[name].send(t, customerBox, invoice)
			got := s.after(event{outcome: failedAsAWhole, address: archive, bare: bare})
			require.Equal(t, outbox.ReportFailed, got, name)
			require.Equal(t, 1, s.undelivered, name)
		}
	}
}

func TestAReportWithoutTheEmailsValuesIsComparedWithTheRecord(t *testing.T) {
	for _, name := range []string{"ses", "mailgun", "sendgrid"} {
		t.Run(name, func(t *testing.T) {
			providers[name].send(t, customerBox, invoice).requireOnlyTheCustomerCounts(true)

			s := providers[name].send(t, customerID, invoice) // there is nothing to compare with
			require.Equal(t, outbox.ReportBounced, s.after(event{outcome: bounced, address: asReported, bare: true}))
		})
	}
}

func TestAnEmailsOwnValuesLeaveItsReportsIntact(t *testing.T) {
	for name, headers := range map[string]map[string]string{
		"sendgrid": {"x-smtpapi": `{"category": ["invoices"]}`},
		"mailgun":  {"X-Mailgun-Variables": `{"order": 7}`},
	} {
		t.Run(name, func(t *testing.T) {
			m := invoice
			m.Headers = headers
			providers[name].send(t, customerID, m).requireOnlyTheCustomerCounts(false)
		})
	}
}

func TestCopiesKeepAnEmailWithinPostmarksLimitForMetadata(t *testing.T) {
	for _, own := range []int{8, 9} {
		m := invoice
		m.Headers = map[string]string{}
		for i := range own {
			m.Headers[fmt.Sprint("x-pm-metadata-", i)] = "1"
		}
		metadata := parse[struct{ Metadata object }](t, postmarkAPI.requestFor(t, customerBox, m).body).Metadata
		require.Len(t, metadata, 10)
		require.Contains(t, metadata, "outbox")
	}
}

func TestAnAddressOnASuppressionListIsBad(t *testing.T) {
	for _, c := range []struct {
		provider, reason     string
		alone, despiteCopies bool
	}{
		{"resend", "", true, false}, // it may name the recipient although a copy is on the list
		{"sendgrid", "Bounced Address", true, true},
		{"sendgrid", "Spam Reporting Address", true, true},
		{"sendgrid", "Invalid", true, true},
		{"sendgrid", "Unsubscribed Address", false, false},
		{"sendgrid", "Invalid SMTPAPI header", false, false},
		{"mailgun", "suppress-bounce", true, true},
		{"mailgun", "suppress-complaint", true, true},
		{"mailgun", "suppress-unsubscribe", false, false},
	} {
		t.Run(c.provider+" "+c.reason, func(t *testing.T) {
			flagged := func(m email.Message, address string, undelivered int) bool {
				s := providers[c.provider].send(t, customerID, m)
				s.after(event{outcome: withheld, address: address, reason: c.reason})
				require.Equal(t, undelivered, s.undelivered)
				return rig.Records(t, s.db)[0].BadAddress()
			}
			require.Equal(t, c.alone, flagged(plain, asReported, 1))
			require.Equal(t, c.despiteCopies, flagged(invoice, asReported, 1))
			require.False(t, flagged(invoice, archive, 0))
		})
	}
}
