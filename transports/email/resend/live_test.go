package resend_test

import (
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"

	"github.com/google/uuid"
	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/internal/livetest"
	"github.com/gorm-outbox/outbox/internal/testresend"
	"github.com/gorm-outbox/outbox/transports/email"
	"github.com/gorm-outbox/outbox/transports/email/resend"
	"github.com/stretchr/testify/require"
)

const (
	simulator        = "delivered@resend.dev"
	testSender       = "onboarding@resend.dev" // it needs no domain
	unverifiedDomain = "unverified.example"
)

var (
	fromTestSender = email.Message{From: testSender}
	fromUnverified = email.Message{From: "owner@" + unverifiedDomain}
)

func TestResendAssumptions(t *testing.T) {
	livetest.Suite{Provider: livetest.Resend, Mock: newAccount, Assumptions: []livetest.Assumption{{
		Name: "no email that Resend drops counts as sent", Check: droppedEmailsAreNotSent,
		Fears: []livetest.Fear{withRules(testresend.Rules{Permissive: true})},
	}, {
		Name: "a repeat gets the same IDs and another body gets a conflict", Check: repeatsAreRecognized,
		Fears: []livetest.Fear{forgetsKeys, livetest.Reads("Changed ", "")},
	}, {
		Name: "a refused batch is sent alone and does not use up its key", Check: refusalsKeepTheKey,
		Fears: []livetest.Fear{
			withRules(testresend.Rules{RefusalUsesKey: true}), livetest.Says("validation_error", "domain_error"),
		},
	}, {
		Name: "beside a malformed address each email is accepted once", Check: othersAreAcceptedOnce,
		Fears: []livetest.Fear{sendsWhatItRefuses, livetest.Says(`"subject":"`, `"subject":"Another `)},
	}, {
		Name: "international domains and names are accepted", Check: internationalAddressesWork,
		Fears: []livetest.Fear{
			livetest.Responds("xn--", refuse(422, "validation_error")), livetest.Says("delivered", "failed"),
		},
	}}}.Verify(t)
}

func droppedEmailsAreNotSent(r *livetest.Run) {
	records := viaResend(r, fromUnverified, addressedTo(simulator, simulator))
	for _, record := range records {
		if record.Status == outbox.StatusSent {
			requireDelivered(r, record)
		}
	}
	r.Expect(records, `pending credentials/\w+`, `pending credentials/\w+`)
}

func repeatsAreRecognized(r *livetest.Run) {
	ms := addressedTo(simulator, simulator)
	first, repeat := viaResend(r, fromTestSender, ms), viaResend(r, fromTestSender, ms)
	r.Expect(slices.Concat(first, repeat), "sent", "sent", "sent", "sent")
	for i := range first {
		require.Equal(r, first[i].ExternalID, repeat[i].ExternalID)
		requireDelivered(r, repeat[i])
	}
	const conflict = "rejected idempotency_conflict/invalid_idempotent_request"
	r.Expect(viaResend(r, email.Message{From: testSender, Subject: "Changed"}, ms), conflict, conflict)
}

func refusalsKeepTheKey(r *livetest.Run) {
	ms := addressedTo(simulator, simulator)
	r.Expect(viaResend(r, fromUnverified, ms), `pending credentials/\w+`, `pending credentials/\w+`)
	alone := func(e livetest.Exchange) bool { return e.Path == "/emails" }
	require.True(r, slices.ContainsFunc(r.Exchanges(), alone), "the emails must be tried alone")
	r.Expect(viaResend(r, fromTestSender, ms), "sent", "sent")
}

func othersAreAcceptedOnce(r *livetest.Run) {
	records := viaResend(r, fromTestSender, addressedTo(simulator, "guest@invalid", simulator))
	r.Expect(records, "sent", `rejected \w+/\w+`, "sent")
	for _, record := range []outbox.Record{records[0], records[2]} {
		requireDelivered(r, record)
		var ids []string
		r.Await("the email in the list", func() bool {
			var list struct{ Data []storedEmail }
			askResend(r, "/emails?limit=100", &list)
			ids = nil
			for _, e := range list.Data {
				if e.Subject == record.MessageID {
					ids = append(ids, e.ID)
				}
			}
			return slices.Contains(ids, *record.ExternalID)
		})
		require.Len(r, ids, 1)
	}
}

func internationalAddressesWork(r *livetest.Run) {
	m := email.Message{From: `"Peña, 山田" <` + testSender + ">", ReplyTo: "Jürgen <replies@bücher.example>"}
	records := viaResend(r, m, addressedTo(simulator, simulator))
	r.Expect(records, "sent", "sent")
	requireDelivered(r, records[0])
	requireDelivered(r, records[1])
}

func addressedTo(recipients ...string) (ms []outbox.Message) {
	for _, to := range recipients {
		ms = append(ms, outbox.Message{Recipient: to, MessageID: uuid.NewString()})
	}
	return ms
}

func viaResend(r *livetest.Run, m email.Message, ms []outbox.Message) []outbox.Record {
	sender, err := resend.New(resend.Config{APIKey: r.Need("RESEND_KEY"), BaseURL: r.URL, Client: r.Client})
	require.NoError(r, err)
	return r.Email(sender, m, ms...)
}

func askResend(r *livetest.Run, path string, out any) (found bool) {
	return r.Get(r.BaseURL(resend.DefaultBaseURL)+path, "Authorization", "Bearer "+r.Need("RESEND_KEY"), out)
}

type storedEmail struct {
	ID, Subject string
	LastEvent   string `json:"last_event"`
}

// requireDelivered reads a record's email back until its fate is known.
func requireDelivered(r *livetest.Run, record outbox.Record) {
	require.NotEmpty(r, record.ExternalID)
	var e storedEmail
	r.Await("the email's last event", func() bool {
		return askResend(r, "/emails/"+*record.ExternalID, &e) &&
			!slices.Contains([]string{"", "queued", "sent", "delivery_delayed"}, e.LastEvent)
	})
	require.Equal(r, "delivered", e.LastEvent, "its record says that it was sent")
	require.Equal(r, record.MessageID, e.Subject, "the ID must be the email's own")
}

func newAccount(*testing.T, func(string) string) http.Handler {
	return withRules(testresend.Rules{})(&testresend.Account{})
}

func withRules(rules testresend.Rules) livetest.Fear {
	return func(mock http.Handler) http.Handler {
		rules.Unverified = []string{unverifiedDomain}
		mock.(*testresend.Account).Set(rules)
		return mock
	}
}

func forgetsKeys(mock http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		r.Header.Set("Idempotency-Key", uuid.NewString())
		mock.ServeHTTP(w, r)
	})
}

// sendsWhatItRefuses refuses a batch, but sends its well-formed emails.
func sendsWhatItRefuses(mock http.Handler) http.Handler {
	return livetest.Responds("/batch", func(w http.ResponseWriter, r *http.Request) {
		r.Header.Set("X-Batch-Validation", "permissive")
		mock.ServeHTTP(httptest.NewRecorder(), r)
		refuse(422, "validation_error")(w, r)
	})(mock)
}
