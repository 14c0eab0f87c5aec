package transport

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/gorm-outbox/outbox/transports/whatsapp"
	"github.com/stretchr/testify/require"
)

// chatService delivers content to a provider that accepts only the messages to welcomeNumber.
type chatService struct {
	*rig.Rig
	processor *outbox.Processor
}

const welcomeNumber = "+12025550199"

func refusingProvider(status int, refusal string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		var request struct {
			To       string
			Messages []struct{ To string }
		}
		_ = json.NewDecoder(r.Body).Decode(&request) // an unreadable request is refused
		if request.Messages == nil && request.To != welcomeNumber {
			http.Error(w, refusal, status)
			return
		}
		var lines []string
		for _, m := range request.Messages {
			if m.To == welcomeNumber {
				lines = append(lines, `{"status": "queued"}`)
			} else {
				lines = append(lines, refusal)
			}
		}
		fmt.Fprintf(w, `{"messages": [%s]}`, strings.Join(lines, ","))
	}
}

// eachChatService runs a test with each kind of sender, and checks that no content is logged or
// stored as an error.
func eachChatService(t *testing.T, status int, refusal string, test func(s chatService)) {
	provider := httptest.NewServer(refusingProvider(status, refusal))
	defer provider.Close()
	for name, cfg := range map[string]whatsapp.CloudConfig{
		"Meta": {Auth: whatsapp.AuthBearer}, "Kapso": {}, "queue": {Queue: true}, "wrapped": {},
	} {
		t.Run(name, func(t *testing.T) {
			cfg.BaseURL, cfg.Client = provider.URL, provider.Client()
			sender, err := whatsapp.Cloud(cfg)
			require.NoError(t, err)
			if name == "wrapped" {
				sender = whatsapp.SenderFunc(sender.Send)
			}
			transport, err := whatsapp.New(whatsapp.Config{
				Credentials: func(context.Context, string) (*whatsapp.Credentials, error) {
					return &whatsapp.Credentials{PhoneNumberID: "1001", Token: "token"}, nil
				},
				Content: func(_ context.Context, d outbox.Delivery) (json.RawMessage, error) { return d.Payload, nil },
				Sender:  sender,
			})
			require.NoError(t, err)
			var log strings.Builder
			r := rig.New(t)
			test(chatService{r, r.Processor(r.DB, outbox.ProcessorConfig{
				Topics: map[string]outbox.TopicConfig{rig.Orders: {
					Transport: transport, Breaker: policy.Breaker{Failures: 3, Cooldown: time.Hour},
				}},
				Logger:    slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelDebug})),
				ErrorText: func(err error) string { return fmt.Sprint(err, errors.Unwrap(err)) },
			})})
			require.NotEmpty(t, log.String())
			require.NotContains(t, log.String(), "private")
			require.Zero(t, r.Count("last_error_text LIKE '%private%'"))
		})
	}
}

func (s chatService) send(content any, recipients ...string) outbox.Summary {
	for _, recipient := range recipients {
		s.Enqueue(1, outbox.Message{TenantID: "shop", Recipient: recipient, Payload: content})
	}
	return s.processor.ProcessAll(s.Context())
}

func TestClosedWindowsAreRejectedWithoutAStreak(t *testing.T) {
	t.Parallel()
	var customers []string
	for i := range 30 {
		customers = append(customers, fmt.Sprint("+12025550", 100+i))
	}
	for status, refusal := range map[int]string{
		400: `{"error": {"code": 131047, "message": "private"}}`,
		422: `{"error": "Cannot send non-template messages outside the 24-hour window."}`,
	} {
		eachChatService(t, status, refusal, func(s chatService) {
			require.Equal(s, 30, s.send("private", customers...).Rejected)
			require.Equal(s, 30, s.Count("last_error_category = 'window' AND attempts = 1"))
		})
	}
	eachChatService(t, 422, `{"error": "Not possible"}`, func(s chatService) {
		require.Equal(s, 9, s.send("private", customers...).Rejected, "this may be the account's fault")
	})
}

func TestABlockedCountryHoldsUpNoOtherCustomer(t *testing.T) {
	t.Parallel()
	eachChatService(t, 403, `{"error": {"code": 130497}}`, func(s chatService) {
		require.Equal(s, 5, s.send("private", slices.Repeat([]string{"+12025550100"}, 5)...).Retried)
		require.Equal(s, 1, s.send("private", welcomeNumber).Sent)
	})
}

func TestALinkedImageThatCannotBeFetchedIsRetriedOnce(t *testing.T) {
	t.Parallel()
	eachChatService(t, 400, `{"error": {"code": 131053}}`, func(s chatService) {
		image := json.RawMessage(`{"type": "image", "image": {"link": "https://shop.invalid/private.png"}}`)
		require.Equal(s, 1, s.send(image, "+12025550100").Retried)
		s.MakeDue()
		require.Equal(s, 1, s.processor.ProcessAll(s.Context()).Rejected)
	})
}
