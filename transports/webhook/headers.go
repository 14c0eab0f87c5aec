package webhook

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/gorm-outbox/outbox/transports/internal/unsent"
)

// reserved lists the headers that the application cannot set. They concern a single connection,
// delimit or address the request, or are set by this package.
var reserved = []string{
	"Connection", "Expect", "Keep-Alive", "Proxy-Authenticate", "Proxy-Authorization",
	"Proxy-Connection", "Te", "Trailer", "Transfer-Encoding", "Upgrade",
	"Content-Length", "Content-Type", "Host", "User-Agent",
}

// reservedPrefixes are the header prefixes of Standard Webhooks and CloudEvents.
var reservedPrefixes = []string{"Webhook-", "Ce-"}

// addHeaders adds the headers of the application. A header from Config.Headers replaces the static
// header with the same name.
func (t *Transport) addHeaders(ctx context.Context, h http.Header, d outbox.Delivery) error {
	for name, values := range t.cfg.StaticHeaders {
		h[http.CanonicalHeaderKey(name)] = values
	}
	if t.cfg.Headers == nil {
		return nil
	}
	headers, err := lookUp(ctx, d, "Headers", "headers_error", t.cfg.Headers)
	if err != nil {
		return err
	}
	if checkHeaders(headers) != nil {
		return &policy.Failure{Category: policy.CategoryCredentials, Code: "bad_header"}
	}
	for name, values := range headers {
		h[http.CanonicalHeaderKey(name)] = values
	}
	return nil
}

// checkHeaders returns an error if a header is not valid in HTTP or is reserved. The error contains
// neither a value nor an invalid name, because either may be a secret.
func checkHeaders(h http.Header) error {
	for name, values := range h {
		canonical := http.CanonicalHeaderKey(name)
		prefixed := func(prefix string) bool { return strings.HasPrefix(canonical, prefix) }
		switch {
		case !validName(name):
			return errors.New("a name is not valid in HTTP")
		case slices.Contains(reserved, canonical) ||
			slices.ContainsFunc(reservedPrefixes, prefixed):
			return errors.New(canonical + " is reserved")
		case slices.ContainsFunc(values, invalidValue):
			return errors.New("a value of " + canonical + " is not valid in HTTP")
		}
	}
	return nil
}

// validName reports whether name is a token as RFC 9110 defines it.
func validName(name string) bool {
	const token = "!#$%&'*+-.^_`|~0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz"
	return name != "" && strings.Trim(name, token) == ""
}

// invalidValue reports whether value contains a control character, such as a line break.
func invalidValue(value string) bool {
	return strings.ContainsFunc(
		value, func(r rune) bool { return r < ' ' && r != '\t' || r == 0x7f },
	)
}

// lookUp calls f, the function of the application in the Config field with that name. It recovers
// panics. Unless f returns its own failure, the failure has the given code and is transient,
// because the message itself may be valid.
func lookUp[T any](
	ctx context.Context, d outbox.Delivery, name, code string,
	f func(context.Context, outbox.Delivery) (T, error),
) (found T, err error) {
	failed := func(err error) error {
		return &policy.Failure{
			Category: policy.CategoryCredentials, Code: code, Class: policy.Transient, Err: err,
		}
	}
	defer func() {
		if v := recover(); v != nil {
			err = failed(panicked(name, v))
		}
	}()
	found, err = f(ctx, d)
	if _, said := policy.AsFailure(err); said {
		err = unsent.Failure(err)
	} else if err != nil {
		err = failed(err)
	}
	return found, err
}
