package whatsapp

import (
	"fmt"
	"io"
	"log/slog"
	"regexp"
)

// Credentials identify the WhatsApp number that sends a message. They never reveal the token when
// they are printed, logged or marshaled.
type Credentials struct {
	// PhoneNumberID is the provider's ID of the sending number, not the number itself. It has 1 to
	// 64 letters, digits, hyphens and underscores.
	PhoneNumberID string
	// Token is the API key of the project for Kapso, or an access token for Meta. It has at
	// most 4096 characters of visible ASCII.
	Token string
	// MessagingAccountID is the ID of the Messaging account that Meta bills, and is sent as
	// messaging_account_id. It is needed only if Token has access to several accounts of the
	// number. It is empty, or has the same form as PhoneNumberID.
	MessagingAccountID string
}

const redacted = "whatsapp.Credentials(redacted)"

// String returns a fixed string.
func (Credentials) String() string { return redacted }

// GoString returns a fixed string, for %#v.
func (Credentials) GoString() string { return redacted }

// Format writes a fixed string for every verb. Otherwise verbs such as %x and %d would print the
// fields.
func (Credentials) Format(f fmt.State, _ rune) { _, _ = io.WriteString(f, redacted) }

// LogValue returns a fixed string, for log/slog.
func (Credentials) LogValue() slog.Value { return slog.StringValue(redacted) }

// MarshalText returns a fixed string, for JSON and other encodings.
func (Credentials) MarshalText() ([]byte, error) { return []byte(redacted), nil }

var (
	phoneNumberID = regexp.MustCompile(`^[A-Za-z0-9_-]{1,64}$`) // part of the URL path
	visible       = regexp.MustCompile(`^[!-~]+$`)              // value of a header
)

const maxToken = 4096 // bytes

// Validate checks that the credentials can be used in a request. Call it when saving an account. It
// returns an [outbox.ErrInvalid] that lists every problem without quoting the credentials.
func (c Credentials) Validate() error {
	var problems []string
	if !phoneNumberID.MatchString(c.PhoneNumberID) {
		problems = append(
			problems, "PhoneNumberID is not 1 to 64 letters, digits, hyphens and underscores",
		)
	}
	if c.MessagingAccountID != "" && !phoneNumberID.MatchString(c.MessagingAccountID) {
		problems = append(
			problems, "MessagingAccountID is not 1 to 64 letters, digits, hyphens and underscores",
		)
	}
	if !visible.MatchString(c.Token) || len(c.Token) > maxToken {
		problems = append(
			problems,
			fmt.Sprintf(
				"Token is empty, longer than %d bytes, or contains a character that is not "+
					"allowed in a header",
				maxToken,
			),
		)
	}
	return invalid(problems)
}
