package mailapi

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/internal/testnet"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/gorm-outbox/outbox/transports/email"
	"github.com/stretchr/testify/require"
)

// result is what becomes of an email and its topic.
type result struct {
	status   outbox.Status
	category string
	wait     time.Duration // the shortest delay before the retry
	unknown  bool
	switches bool // email.Fallback uses its second sender
	breaks   bool // the failure counts toward the breaker
}

var (
	sent      = result{status: "sent"}
	account   = result{status: "pending", category: "credentials", wait: time.Minute, switches: true, breaks: true}
	unpaid    = result{status: "pending", category: "billing", wait: time.Hour, switches: true, breaks: true}
	throttle  = result{status: "pending", category: "rate_limited", wait: time.Second}
	quota     = result{status: "pending", category: "rate_limited", wait: time.Hour, switches: true}
	down      = result{status: "pending", category: "network", switches: true, breaks: true}
	unknown   = result{status: "pending", category: "network", unknown: true, breaks: true}
	badTo     = result{status: "rejected", category: "number"}
	content   = result{status: "rejected", category: "rejected"}
	maybeTo   = result{status: "rejected", category: "rejected", unknown: true}
	maybeCopy = result{status: "rejected", category: "number", unknown: true}
)

type row struct {
	name    string
	handler http.HandlerFunc
	want    result
	code    string // of the failure, or the ID of a sent email
}

// raw writes text to the connection and closes it.
func raw(text string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		if conn, _, err := http.NewResponseController(w).Hijack(); err == nil {
			_, _ = io.WriteString(conn, text)
			_ = conn.Close()
		}
	}
}

const page = "<html>No luck for " + recipient + " with " + token + "</html>"

var commonRows = []row{
	{"no response", raw(""), unknown, "connection_lost"},
	{"cut off", respond(200, `{"Mess`, "Content-Length", "99"), sent, ""},
	{"cut off without a length", raw("HTTP/1.1 200 OK\r\n\r\n{\"Mess"), sent, ""},
	{"error cut off", respond(400, `{"Mess`, "Content-Length", "99"), account, "http_400"},
	{"foreign page", respond(200, page), unknown, "http_200"},
	{"foreign JSON", respond(200, `{"ok":true}`), unknown, "http_200"},
	{"204", respond(204, ""), unknown, "http_204"},
	{"302", respond(302, "", "Location", "/moved"), account, "http_302"},
	{"307", respond(307, "", "Location", "/moved"), account, "http_307"},
	{"400", respond(400, page), account, "http_400"},
	{"402", respond(402, page), unpaid, "http_402"},
	{"408", respond(408, page), unknown, "http_408"},
	{"413", respond(413, page), content, "http_413"},
	{"422", respond(422, "{}"), account, "http_422"},
	{"429", respond(429, page), throttle, "http_429"},
	{"429 for an hour", respond(429, "", "Retry-After", "3600"), quota, "http_429"},
	{"500", respond(500, page), unknown, "http_500"},
	{"503", respond(503, ""), unknown, "http_503"},
}

// The emails of the tables have these copies. One contains the recipient's address.
const cc, bcc = "diana@example.test", "archive@copies.test"

const (
	partly   = "Message OK, but will not deliver to these inactive addresses: "
	found    = "You tried to send to recipient(s) that have been marked as inactive. Found inactive addresses: "
	sentence = ". Inactive recipients are ones that have generated a hard bounce, a spam complaint, or a suppression."
)

var postmarkRows = []row{
	{"accepted", postmarkSays(200, 0, "OK"), sent, givenID},
	{"delayed", respond(200, `{"MessageID":"late","Message":"Delivery may be delayed."}`), sent, "late"},
	{"token", postmarkSays(401, 10, "Wrong token "+token), account, "10"},
	{"pending approval", postmarkSays(422, 412, ""), account, "412"},
	{"unapproved", postmarkSays(422, 413, ""), account, "413"},
	{"unknown stream", postmarkSays(422, 1235, ""), account, "1235"},
	{"inbound stream", postmarkSays(422, 1236, ""), account, "1236"},
	{"IP address", postmarkSays(422, 1480, ""), account, "1480"},
	{"unknown sender", postmarkSays(422, 400, ""), account, "400"},
	{"unconfirmed sender", postmarkSays(422, 401, ""), account, "401"},
	{"may not send", postmarkSays(422, 405, ""), unpaid, "405"},
	{"invalid To", postmarkSays(422, 300, "Invalid 'To' address: '"+recipient+"'."), badTo, "300"},
	{"unparsed To", postmarkSays(422, 300, "Error parsing 'To': Illegal email domain"), badTo, "300"},
	{"Cc", postmarkSays(422, 300, "Invalid 'Cc' address: '"+cc+"'."), content, "300"},
	{"Bcc", postmarkSays(422, 300, "Error parsing 'Bcc': Illegal email address"), content, "300"},
	{"Reply-To", postmarkSays(422, 300, "Error parsing 'Reply-To': Illegal email domain"), content, "300"},
	{"From", postmarkSays(422, 300, `Invalid 'From' address: '"Invalid 'To'" <a@b>'.`), account, "300"},
	{"other 300", postmarkSays(422, 300, "Invalid metadata content."), account, "300"},
	{"all inactive", postmarkSays(422, 406, found+cc+","+bcc+", "+recipient+sentence), badTo, "406"},
	{"To inactive", postmarkSays(422, 406, found+recipient+".\nInactive recipients"), maybeCopy, "406"},
	{"copy inactive", postmarkSays(422, 406, found+cc+sentence), maybeTo, "406"},
	{"somebody inactive", postmarkSays(422, 406, "Inactive recipient"), maybeTo, "406"},
	{"OK without To", postmarkSays(200, 0, partly+cc+", "+recipient+sentence), maybeCopy, "406"},
	{"OK without To at the end", postmarkSays(200, 0, partly+recipient), maybeCopy, "406"},
	{"OK without a copy", postmarkSays(200, 0, partly+cc+"."), sent, givenID},
	{"file type", postmarkSays(422, 411, ""), content, "411"},
	{"maintenance", postmarkSays(503, 100, ""), down, "100"},
	{"code under 200", postmarkSays(200, 400, ""), account, "400"},
	{"code under 500", postmarkSays(500, 101, ""), unknown, "101"},
	{"new code", postmarkSays(422, 9999, ""), account, "9999"},
}

func sesRow(status int, name, text string, want result) row {
	return row{name, sesSays(status, name, text), want, name}
}

const unverified = "Email address is not verified. The following identities failed the check in region EU-WEST-1: "

var sesRows = []row{
	{"accepted", respond(200, `{"MessageId":"0102-000000"}`), sent, "0102-000000"},
	{"not a name", sesSays(400, recipient, ""), account, "http_400"},
	sesRow(429, "TooManyRequestsException", "Maximum sending rate exceeded.", throttle),
	sesRow(400, "Throttling", "", throttle),
	sesRow(400, "ThrottlingException", "", throttle),
	sesRow(429, "TooManyRequestsException", "Daily message quota exceeded.", quota),
	sesRow(400, "LimitExceededException", "Daily message quota exceeded.", quota),
	sesRow(400, "LimitExceededException", "", account),
	sesRow(400, "AccountSuspendedException", "", account),
	sesRow(400, "SendingPausedException", "", account),
	sesRow(400, "MailFromDomainNotVerifiedException", "", account),
	sesRow(404, "NotFoundException", "", account),
	sesRow(403, "AccessDeniedException", token, account),
	sesRow(403, "InvalidSignatureException", "Signature expired", account),
	sesRow(400, "MessageRejected", unverified+recipient, account),
	sesRow(400, "MessageRejected", unverified+"Message too large <"+recipient+">", account),
	sesRow(400, "BadRequestException", "Illegal address", account),
	sesRow(400, "BadRequestException", `Illegal address "Daily message quota exceeded" <a@b>`, account),
	sesRow(400, "BadRequestException", "Invalid domain name: 'shop.example'.", account),
	sesRow(400, "BadRequestException", "Invalid domain name: ''.", account),
	sesRow(400, "BadRequestException", "Invalid domain name: 'example.test'.", badTo),
	sesRow(400, "MessageRejected", "Invalid domain name: 'example.test'.", badTo),
	sesRow(400, "BadRequestException", "Invalid domain name: 'copies.test'.", content),
	sesRow(400, "BadRequestException", "Message length is more than 41943040 bytes long: '41943041'.", content),
	sesRow(400, "MessageRejected", "Illegal filename 'setup.exe'.", content),
	sesRow(400, "SomethingNew", "", account),
	sesRow(500, "InternalFailure", "", unknown),
}

func TestEveryResponse(t *testing.T) {
	withCopies := plain
	withCopies.Cc, withCopies.Bcc = []string{cc}, []string{bcc}
	eachAPI(t, func(t *testing.T, a api) {
		for _, r := range slices.Concat(commonRows, a.errors) {
			t.Run(r.name, func(t *testing.T) {
				m, sender := a.start(t, r.handler)
				attempts := requireResult(t, sender, withCopies, r.want, r.code)
				require.Len(t, m.requests(), attempts)
			})
		}
	})
}

// requireResult sends an email directly, with a fallback, and through a processor with and without
// AtMostOnce. It returns the number of attempts.
func requireResult(t *testing.T, sender email.Sender, m email.Message, want result, code string) int {
	const to = "Ana <ANA@Example.test>"
	transport := newTransport(t, sender, m)
	_, err := transport.Send(t.Context(), deliveryTo(to))
	require.Nil(t, errors.Unwrap(err))
	require.Equal(t, want.wait, policy.FailureOf(err).RetryAfter)
	require.Equal(t, want.breaks, policy.AnswerOf(err).Provider == policy.ProviderFails)

	id, _ := newTransport(t, withFallback(sender), m).Send(t.Context(), deliveryTo(to))
	require.Equal(t, want.switches, id == "second")

	for _, atMostOnce := range []bool{false, true} {
		if atMostOnce && want == unknown {
			want.status, want.category = "failed", "outcome_unknown"
		}
		app := newApp(t, outbox.TopicConfig{Transport: transport, AtMostOnce: atMostOnce})
		record := app.deliver(t.Context(), to)
		require.Equal(t, want.status, record.Status)
		require.Equal(t, want.unknown, record.UnknownSince != nil)
		require.Equal(t, want.category != "rate_limited", record.Attempts == 1, "whether the attempt counts")
		if want.wait > 0 {
			require.GreaterOrEqual(t, record.DueAt.Sub(record.CreatedAt), want.wait)
		}
		if want == sent {
			require.Equal(t, code, aws.ToString(record.ExternalID))
		} else {
			require.Equal(t, want.category+"/"+code, lastError(record))
		}
		require.NotContains(t, app.log.String(), "@")
		require.NotContains(t, app.log.String(), token)
	}
	return 4
}

func TestARefusedConnectionHasSentNothing(t *testing.T) {
	eachAPI(t, func(t *testing.T, a api) {
		requireResult(t, a.sender(t, settings{url: "http://" + testnet.Refusing(t)}), plain, down, "connect")
	})
}

func TestAnAccountProblemOpensTheBreaker(t *testing.T) {
	eachAPI(t, func(t *testing.T, a api) {
		for requests, handler := range map[int]http.HandlerFunc{2: respond(422, "{}"), 4: a.refuse} {
			m, sender := a.start(t, handler)
			app := newApp(t, outbox.TopicConfig{
				Transport: newTransport(t, sender, plain), Breaker: policy.Breaker{Failures: 2, Cooldown: time.Hour},
			})
			for range 4 {
				app.deliver(t.Context(), recipient)
			}
			require.Len(t, m.requests(), requests)
		}
	})
}

func TestWithoutCopiesOnlyTheRecipientCanBeInactive(t *testing.T) {
	for _, text := range []string{"Inactive recipient", found + recipient + sentence} {
		_, sender := postmarkAPI.start(t, postmarkSays(422, 406, text))
		requireResult(t, sender, plain, badTo, "406")
	}
}

// From the tenth rejection in a row, the processor retries those that have sent nothing.
func TestAStreakOfInactiveRecipientsRepeatsNoCopy(t *testing.T) {
	m, sender := postmarkAPI.start(t, nil)
	withCopy := plain
	withCopy.Bcc = []string{bcc}
	app := newApp(t, outbox.TopicConfig{Transport: newTransport(t, sender, withCopy)})
	for i := range 12 {
		to := fmt.Sprintf("gone%d@example.test", i)
		m.behave(postmarkSays(200, 0, partly+to))
		require.EqualValues(t, "rejected", app.deliver(t.Context(), to).Status)
	}
}

func TestAnUnsupportedSESHeaderIsRetried(t *testing.T) {
	m, sender := sesAPI.start(t, sesAPI.accept)
	message := plain
	message.Headers = map[string]string{"x-ses-list-management-options": "news"}
	want := result{status: "pending", category: "template", wait: time.Minute, switches: true}
	requireResult(t, sender, message, want, "unsupported_ses_header")
	require.Empty(t, m.requests())
}
