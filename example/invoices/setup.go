package invoices

import (
	"errors"
	"net/http"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/transports/email"
	"github.com/gorm-outbox/outbox/transports/email/postmark"
	"github.com/gorm-outbox/outbox/transports/webhook"
	"gorm.io/gorm"
)

// Settings connect the service to its providers.
type Settings struct {
	From           string          // the sender's address
	Postmark       postmark.Config // needs only its ServerToken
	ReportPassword string          // Postmark sends it with each report, as the user "postmark"
	Webhooks       webhook.Config  // if it is empty, only public HTTPS addresses are allowed

	// CheckSignature is your middleware that passes on only the payment provider's requests.
	// It is required.
	CheckSignature func(next http.Handler) http.Handler
}

// SetUp creates the tables, adds the handlers for reports and payments to mux, and returns the
// configuration for outbox.NewProcessor. Call it once, when the program starts.
func SetUp(db *gorm.DB, mux *http.ServeMux, s Settings) (outbox.ProcessorConfig, error) {
	if s.CheckSignature == nil {
		return outbox.ProcessorConfig{}, errors.New("invoices: Settings.CheckSignature is required")
	}
	if err := db.Use(Plugin); err != nil {
		return outbox.ProcessorConfig{}, err
	}
	if err := db.AutoMigrate(&Tenant{}, &Customer{}, &Invoice{}); err != nil {
		return outbox.ProcessorConfig{}, err
	}

	reports, err := postmark.StatusHandler(postmark.StatusConfig{
		DB:       db,
		Username: "postmark",
		Password: s.ReportPassword,
	})
	if err != nil {
		return outbox.ProcessorConfig{}, err
	}
	mux.Handle("POST /reports/postmark", reports)
	mux.Handle("POST /payments", s.CheckSignature(PaymentHandler(db)))

	sender, err := postmark.New(s.Postmark)
	if err != nil {
		return outbox.ProcessorConfig{}, err
	}
	return Config(db, email.Config{From: s.From, Sender: sender}, s.Webhooks)
}
