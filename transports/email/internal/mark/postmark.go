package mark

import (
	"maps"
	"strings"

	"github.com/gorm-outbox/outbox/transports/email"
	"github.com/gorm-outbox/outbox/transports/internal/mailapi"
	"github.com/gorm-outbox/outbox/transports/internal/provider"
)

// MaxPostmarkMetadata is the number of metadata fields that Postmark accepts.
const MaxPostmarkMetadata = 10

// PostmarkHeaders returns the headers of an email, and those that make Postmark keep its Message-ID
// and return its reference and mark. A header that the email already has stays as it is.
func PostmarkHeaders(e email.Email) map[string]string {
	const metadata = "X-PM-Metadata-"
	headers := map[string]string{}
	maps.Copy(headers, e.Headers)
	add := func(name, value string) {
		if value != "" && mailapi.HeaderName(headers, name) == "" {
			headers[name] = value
		}
	}
	add("X-PM-KeepID", "true")
	add(metadata+provider.ReferenceName, e.Reference)
	fields := 0
	for name := range headers {
		if strings.HasPrefix(strings.ToLower(name), strings.ToLower(metadata)) {
			fields++
		}
	}
	if fields < MaxPostmarkMetadata { // otherwise Postmark would refuse the email for its mark
		add(metadata+Name, Of(e))
	}
	return headers
}
