package mailapi

import (
	"encoding/json"
	"net/http"
	"strings"
	"testing"
	"unicode"

	"github.com/aws/aws-sdk-go-v2/service/sesv2"
	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/internal/livetest"
	"github.com/gorm-outbox/outbox/tests/internal/liveaws"
	"github.com/gorm-outbox/outbox/transports/cloud/amazonses"
	"github.com/gorm-outbox/outbox/transports/email"
	"github.com/stretchr/testify/require"
)

const sesSimulator = "success@simulator.amazonses.com"

func TestSESAssumptions(t *testing.T) {
	livetest.Suite{Provider: livetest.SES, Mock: newSESServer, Assumptions: []livetest.Assumption{{
		Name: "an attachment and international names are accepted",
		Check: func(r *livetest.Run) {
			records := viaSES(r, `"Łukasz, 山田" <`+sesSimulator+">", email.Message{
				From: `"Peña, Café" <` + r.Need("SES_FROM") + ">", ReplyTo: "Jürgen <replies@bücher.example>",
				Subject:     "Reçu ✓",
				Attachments: []email.Attachment{{Name: "reçu.pdf", Content: []byte("%PDF-1.4\n\x00\xff")}},
			})
			r.Expect(records, "sent")
			require.NotEmpty(r, records[0].ExternalID)
		},
		Fears: []livetest.Fear{livetest.Responds("reçu", sesSays(400, "BadRequestException", "Illegal filename"))},
	}, {
		Name: "an unverified From is retried",
		Check: func(r *livetest.Run) {
			r.Expect(viaSES(r, sesSimulator, email.Message{From: "owner@unverified.example"}),
				"pending credentials/MessageRejected")
		},
		Fears: []livetest.Fear{livetest.Responds("unverified", sesAPI.accept)},
	}, {
		Name: "an invalid To is rejected and not blamed on the account",
		Check: func(r *livetest.Run) {
			r.Expect(viaSES(r, "guest@invalid", email.Message{From: r.Need("SES_FROM")}), `rejected number/\w+`)
		},
		Fears: []livetest.Fear{livetest.Says("Invalid domain name: 'invalid'", "Illegal address")},
	}}}.Verify(t)
}

func viaSES(r *livetest.Run, to string, m email.Message) []outbox.Record {
	sender, err := amazonses.New(amazonses.Config{Client: sesv2.NewFromConfig(liveaws.Config(r))})
	require.NoError(r, err)
	return r.Email(sender, m, outbox.Message{Recipient: to})
}

// newSESServer chooses among the fixed responses of the other tests as SES would.
func newSESServer(_ *testing.T, variable func(string) string) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var m struct {
			FromEmailAddress string
			ReplyToAddresses []string
			Destination      struct{ ToAddresses [1]string }
		}
		err := json.NewDecoder(r.Body).Decode(&m)
		from, to := m.FromEmailAddress, m.Destination.ToAddresses[0]
		international := func(r rune) bool { return r > unicode.MaxASCII }
		switch {
		case err != nil, strings.ContainsFunc(from+to+toJSON(m.ReplyToAddresses), international):
			sesSays(400, "BadRequestException", "Illegal address")(w, r)
		case undotted.MatchString(to):
			sesSays(400, "BadRequestException", "Invalid domain name: '"+undotted.FindStringSubmatch(to)[1]+"'.")(w, r)
		case !strings.Contains(from, variable("SES_FROM")):
			sesSays(400, "MessageRejected", unverified+from)(w, r)
		default:
			sesAPI.accept(w, r)
		}
	})
}
