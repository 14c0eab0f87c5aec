package smtp_test

import (
	"context"
	"mime"
	netmail "net/mail"
	"strings"
	"testing"
	"time"

	gosmtp "github.com/emersion/go-smtp"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/stretchr/testify/require"
)

// A domain that is not ASCII has a spelling that every server takes.
func TestDomainsThatAreNotASCII(t *testing.T) {
	for _, utf8 := range []bool{false, true} {
		server := startServer(t, false, func(s *gosmtp.Server) { s.EnableSMTPUTF8 = utf8 })
		e := mail()
		e.From.Address, e.To.Address = "orders@bücher.test", "ok@bücher.test"
		e.ReplyTo = netmail.Address{Name: "Jürgen", Address: "help@straße.test"}
		id, err := plainSender(t, server.port).Send(context.Background(), e)
		require.NoError(t, err)

		got := server.got()[0]
		require.Equal(t, "orders@xn--bcher-kva.test", got.from)
		require.Equal(t, []string{"ok@xn--bcher-kva.test"}, got.to)
		require.False(t, got.utf8, "asked for without need")
		require.True(t, strings.HasSuffix(id, "@xn--bcher-kva.test>"), id)
		head, _, _ := strings.Cut(got.content, "\r\n\r\n")
		require.NotRegexp(t, `[\x80-\xff]`, head)
		replyTo, err := netmail.ParseAddress(got.message(t).Header.Get("Reply-To"))
		require.NoError(t, err)
		require.Equal(t, "help@xn--strae-oqa.test", replyTo.Address)
		require.Equal(t, "Jürgen", replyTo.Name)
	}
}

// Whose address it is that the server does not take decides what becomes of the message.
func TestAddressesThatNeedSMTPUTF8(t *testing.T) {
	bare := startServer(t, false, nil)
	able := startServer(t, false, func(s *gosmtp.Server) { s.EnableSMTPUTF8 = true })
	longLabel := strings.Repeat("ü", 70)
	setup := policy.Failure{Category: policy.CategoryCredentials, RetryAfter: time.Minute}
	for name, c := range map[string]struct {
		from, to, replyTo string
		nowhere           bool // no server takes it
		code              string
		category          policy.Category
	}{
		"from": {
			from: "peña@shop.example", code: "from_smtputf8_missing", category: policy.CategoryCredentials,
		},
		"to": {to: "peña@bücher.test", code: "smtputf8_missing", category: policy.CategoryNumber},
		"reply-to": {
			replyTo: "peña@shop.example", code: "reply_to_smtputf8_missing", category: policy.CategoryTemplate,
		},
		"from domain": {
			from: "a@" + longLabel, nowhere: true, code: "from_domain", category: policy.CategoryCredentials,
		},
		"to domain": {
			to: "a@" + longLabel, nowhere: true, code: "malformed_address", category: policy.CategoryNumber,
		},
		"reply-to domain": {
			replyTo: "a@" + longLabel, nowhere: true, code: "reply_to", category: policy.CategoryTemplate,
		},
	} {
		t.Run(name, func(t *testing.T) {
			e := mail()
			if c.from != "" {
				e.From.Address = c.from
			}
			if c.to != "" {
				e.To.Address = c.to
			}
			e.ReplyTo.Address = c.replyTo
			_, err := plainSender(t, bare.port).Send(context.Background(), e)
			if c.category == setup.Category {
				want := setup
				want.Code = c.code
				requireFailure(t, err, policy.Transient, want)
			} else {
				requireFailure(t, err, policy.Permanent, policy.Failure{Category: c.category, Code: c.code})
			}
			_, err = plainSender(t, able.port).Send(context.Background(), e)
			require.Equal(t, c.nowhere, err != nil, err)
		})
	}
	require.Empty(t, bare.got())
}

// decoded is a header's value as a reader sees it.
func decoded(t *testing.T, l letter, name string) string {
	t.Helper()
	text, err := new(mime.WordDecoder).DecodeHeader(l.message(t).Header.Get(name))
	require.NoError(t, err)
	return text
}

// TestLongHeaders: a line has 998 bytes at most.
func TestLongHeaders(t *testing.T) {
	long := strings.Repeat("abcdefghi-", 300)
	server := startServer(t, false, nil)
	for name, subject := range map[string]string{
		"one word": long, "words before and after": "Re: " + long + " bye", "not ASCII": strings.Repeat("ñ", 2000),
		"mixed": "ñ " + long, "many words": strings.Repeat("word ", 600) + "end", "within": strings.Repeat("x", 899),
	} {
		t.Run(name, func(t *testing.T) {
			e := mail()
			e.Subject, e.From.Name, e.To.Name = subject, subject, subject
			e.ReplyTo = netmail.Address{Name: subject, Address: "help@shop.example"}
			e.Headers = map[string]string{
				"References": strings.TrimSpace(strings.Repeat("<0123456789@shop.example> ", 200)),
			}
			_, err := plainSender(t, server.port).Send(context.Background(), e)
			require.NoError(t, err)

			got := server.got()
			last := got[len(got)-1]
			for _, line := range strings.Split(last.content, "\r\n") {
				require.LessOrEqual(t, len(line), 998)
			}
			require.Equal(t, subject, decoded(t, last, "Subject"))
			require.Equal(t, e.Headers["References"], last.message(t).Header.Get("References"))
			for header, want := range map[string]string{
				"From": e.From.Address, "To": e.To.Address, "Reply-To": "help@shop.example",
			} {
				a, err := netmail.ParseAddress(last.message(t).Header.Get(header))
				require.NoError(t, err, header)
				require.Equal(t, want, a.Address)
				require.Equal(t, subject, a.Name)
			}
		})
	}
}

// A header with a syntax of its own cannot be encoded.
func TestContentLanguageIsSent(t *testing.T) {
	server := startServer(t, false, nil)
	e := mail()
	e.Headers = map[string]string{"Content-Language": "es"}
	_, err := plainSender(t, server.port).Send(t.Context(), e)
	require.NoError(t, err)
	require.Equal(t, "es", decoded(t, server.got()[0], "Content-Language"))
}

func TestHeadersThatCannotBeFolded(t *testing.T) {
	server := startServer(t, false, nil)
	for name, value := range map[string]string{
		"References":                     "<" + strings.Repeat("a", 1000) + "@shop.example>",
		"List-Unsubscribe":               "<https://shop.example/?t=" + strings.Repeat("a", 1000) + ">",
		"X-" + strings.Repeat("a", 1000): "v",
	} {
		e := mail()
		e.Headers = map[string]string{name: value}
		_, err := plainSender(t, server.port).Send(context.Background(), e)
		requireFailure(
			t, err, policy.Permanent, policy.Failure{Category: policy.CategoryTemplate, Code: "header_too_long"},
		)
	}
	require.Empty(t, server.got())
}
