package smtp

import (
	"maps"
	"strings"

	"github.com/gorm-outbox/outbox/transports/email"
)

// withReference adds the headers by which a provider's delivery reports find their message. A
// header that the email already has stays as it is.
func withReference(e email.Email, host string) email.Email {
	headers := providerHeaders(strings.ToLower(host), e.Reference)
	if headers == nil {
		return e
	}
	for own := range e.Headers {
		maps.DeleteFunc(headers, func(name, _ string) bool { return strings.EqualFold(name, own) })
	}
	maps.Copy(headers, e.Headers)
	e.Headers = headers
	return e
}

// providerHeaders returns the headers that make a provider return the reference. Reports of
// SendGrid and Postmark do not name the Message-ID reliably, and those of Mailgun can arrive before
// the worker has stored it. Postmark must also be told to keep the Message-ID.
func providerHeaders(host, reference string) map[string]string {
	switch {
	case !oneWord(reference) || strings.ContainsAny(reference, `"\`):
		return nil
	case strings.HasSuffix(host, ".sendgrid.net"):
		return map[string]string{"X-SMTPAPI": `{"unique_args": {"outbox": "` + reference + `"}}`}
	case strings.HasSuffix(host, ".postmarkapp.com"):
		return map[string]string{"X-PM-Metadata-outbox": reference, "X-PM-KeepID": "true"}
	case strings.HasSuffix(host, ".mailgun.org"):
		return map[string]string{"X-Mailgun-Variables": `{"outbox": "` + reference + `"}`}
	default:
		return nil
	}
}
