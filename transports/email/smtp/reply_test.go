package smtp_test

import (
	"context"
	"fmt"
	"net"
	"strconv"
	"strings"
	"testing"
	"time"

	gosmtp "github.com/emersion/go-smtp"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/stretchr/testify/require"
)

// reply is what a real server says: "550 5.1.1". A status of 0.0.0 sends none.
func reply(code string) error {
	number, status, _ := strings.Cut(code, " ")
	e := &gosmtp.SMTPError{EnhancedCode: gosmtp.NoEnhancedCode, Message: "no mail for ana@example.test here"}
	e.Code, _ = strconv.Atoi(number)
	if status != "" {
		_, _ = fmt.Sscanf(status, "%d.%d.%d", &e.EnhancedCode[0], &e.EnhancedCode[1], &e.EnhancedCode[2])
	}
	return e
}

func TestReplies(t *testing.T) {
	const (
		from = "MAIL"
		rcpt = "RCPT"
		data = "the mail"
		full = 5 * time.Minute
	)
	type want struct {
		category policy.Category
		class    policy.Class
		wait     time.Duration
		alone    bool
	}
	network := want{policy.CategoryNetwork, policy.Transient, 0, false}
	limited := func(wait time.Duration) want { return want{policy.CategoryRateLimited, policy.Transient, wait, false} }
	alone := want{policy.CategoryRateLimited, policy.Transient, full, true}
	credentials := want{policy.CategoryCredentials, policy.Transient, time.Minute, false}
	rejected := want{policy.CategoryRejected, policy.Permanent, 0, false}
	number := want{policy.CategoryNumber, policy.Permanent, 0, false}
	for _, c := range []struct {
		codes []string
		at    []string
		want  want
	}{
		{[]string{"421", "450", "451", "455", "451 4.3.0", "450 4.4.1", "451 4.5.0"}, []string{from, rcpt, data}, network},
		{[]string{"452", "452 4.2.2", "450 4.2.2", "450 4.2.1", "452 4.5.3", "450 4.2.0", "451 4.2.0"}, []string{rcpt, data}, alone},
		{[]string{"450 4.7.1", "451 4.7.0", "451 4.7.650", "454", "454 4.7.0"}, []string{rcpt, data}, alone},
		{[]string{"452", "452 4.3.1", "450 4.2.0", "450 4.7.1", "451 4.7.650"}, []string{from}, limited(full)},
		{[]string{"451 4.3.1", "421 4.7.0", "421 4.7.28"}, []string{from, rcpt, data}, limited(full)},
		{[]string{"454 4.7.0", "454"}, []string{from}, limited(time.Minute)},
		{[]string{"432 4.3.2"}, []string{from, rcpt, data}, limited(5 * time.Second)},
		{[]string{"550 5.4.5", "550 5.1.90", "550 5.7.233"}, []string{from, rcpt, data}, limited(time.Hour)},
		{[]string{"550 5.1.1", "550 5.1.2", "553 5.1.3", "551 5.1.6", "556 5.1.10", "554 5.1.1"}, []string{rcpt, data}, number},
		{[]string{"550 5.2.1"}, []string{rcpt}, number},
		{[]string{"552 5.3.4", "552 5.2.3", "554 5.3.4", "554 5.6.0", "550 5.6.7"}, []string{from, rcpt, data}, rejected},
		{[]string{"550 5.1.1", "553 5.1.3", "550 5.2.1"}, []string{from}, credentials},
		{[]string{"550 5.2.1"}, []string{data}, credentials},
		{[]string{"552 5.2.2"}, []string{rcpt}, alone},
		{[]string{"552 5.2.2"}, []string{from, data}, credentials},
		{[]string{"499", "432 4.9.9"}, []string{rcpt, data}, network},
		{
			[]string{
				"500", "501", "502", "503", "504", "530", "534", "535", "538", "550", "551", "552", "553", "554", "555", "556", "599",
				"501 5.5.4", "504 5.5.2", "530 5.7.0", "550 5.1.0", "550 5.1.7", "550 5.1.8", "554 5.2.0", "550 5.4.1",
				"550 5.4.6", "550 5.7.1", "554 5.7.1", "550 5.7.8", "550 5.7.26", "550 5.7.64", "569 5.9.9",
			},
			[]string{from, rcpt, data}, credentials,
		},
	} {
		for _, code := range c.codes {
			for _, at := range c.at {
				server := startServer(t, false, nil)
				switch at {
				case from:
					server.onMail = reply(code)
				case rcpt:
					server.onRcpt = reply(code)
				case data:
					server.onData = func(net.Conn) error { return reply(code) }
				}
				_, err := plainSender(t, server.port).Send(context.Background(), mail())
				t.Logf("%s at %s", code, at)
				requireFailure(t, err, c.want.class, policy.Failure{
					Category: c.want.category, Code: code, RetryAfter: c.want.wait, RetryAlone: c.want.alone,
				})
				require.NotContains(t, fmt.Sprintf("%+v", err), "ana@example.test")
			}
		}
	}
}

// A code in the middle of the text, such as a part of an address, is none.
func TestEnhancedCodeStandsInFront(t *testing.T) {
	for text, want := range map[string]string{
		"550 no such user at 5.1.1.1": "550", "550 5.1.1 no such user": "550 5.1.1", "550 5.1.1": "550 5.1.1",
		"550-5.1.1 no such\r\n550 5.7.1 user": "550 5.1.1",
	} {
		port := startScript(t, func(s script) {
			if s.upTo("RCPT") {
				s.say(text)
				s.hear("QUIT")
			}
		})
		_, err := plainSender(t, port).Send(context.Background(), mail())
		requireFailure(t, err, policy.Permanent, policy.Failure{Category: policy.CategoryNumber, Code: want})
	}
}
