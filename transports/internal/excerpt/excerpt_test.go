package excerpt

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestASecretIsRemovedHoweverItIsQuoted(t *testing.T) {
	const secret = "k3y+Zq/9x&Lm=t0ken/Ab"
	for _, quoted := range []string{
		secret, strings.ToUpper(secret), secret[:12], secret[9:], url.QueryEscape(secret),
		`k3y+Zq\/9x\u0026Lm=t0ken\/Ab`, "k3y&#43;Zq&#x2F;9x&amp;Lm=t0ken/Ab",
		base64.StdEncoding.EncodeToString([]byte(secret)),
	} {
		require.EqualError(t, Text("bad key '"+quoted+"'", "", secret), "bad key '[redacted]'", quoted)
	}
	require.EqualError(t, Text("bad key a%41b%42", "a%41b%42"), "bad key [redacted]")
}

func TestAShortSecretIsRemovedAsAWord(t *testing.T) {
	require.EqualError(t, Text("user shop: no shopping", "shop"), "user [redacted]: no shopping")
}

func TestAnExcerptIsOneShortLine(t *testing.T) {
	require.EqualError(t, HTTP(500, []byte("a\r\n\tb\x1b[0m\xff%00")), "HTTP 500 a b?[0m??")
	const secret = "0123456789abcdef"
	for padding := maxLength - len(secret); padding <= maxLength; padding++ {
		text := Text(strings.Repeat("ñ", padding)+secret+strings.Repeat("x", 1<<20), secret).Error()
		require.Len(t, []rune(text), maxLength)
		require.NotContains(t, text, "0", "a secret is removed before the text is cut")
	}
}

func TestThePartsOfAURLAreRemoved(t *testing.T) {
	u, err := url.Parse("https://a.example/in/T0/x?sig=s3c")
	require.NoError(t, err)
	require.EqualError(t, Text("POST "+u.String()+": no /in/T0/x on A.example, sig s3c", URL(u)...),
		"POST https://[redacted]: no [redacted] on [redacted], sig [redacted]")
}

func TestOnlyAnErrorOfTLSIsKept(t *testing.T) {
	within := func(err error) error { return &url.Error{Op: "Post", URL: "https://a.example/hook", Err: err} }
	require.NoError(t, TLS(within(context.DeadlineExceeded)))
	for _, cause := range []error{
		errors.New("x509: certificate has expired"), errors.New("remote error: tls: bad certificate"),
		http.ErrSchemeMismatch, fmt.Errorf("tls: handshake: %w", context.DeadlineExceeded),
	} {
		err := TLS(within(cause))
		require.EqualError(t, err, cause.Error())
		require.NoError(t, errors.Unwrap(err))
	}
}
