package keyed_test

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/internal/testnet"
	"github.com/gorm-outbox/outbox/outboxtest"
	"github.com/gorm-outbox/outbox/outboxtest/sqlitetest"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/gorm-outbox/outbox/transports/email"
	"github.com/gorm-outbox/outbox/transports/email/resend"
	"github.com/gorm-outbox/outbox/transports/whatsapp"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

func init() { testnet.Offline() }

// provider responds like Resend and like Kapso's queue, and recognizes a repeat by its key. Its
// first response is lost.
type provider struct {
	mu       sync.Mutex
	requests map[string]string // bodies by key
}

func (p *provider) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	p.mu.Lock()
	first := len(p.requests) == 0
	p.requests[r.Header.Get("Idempotency-Key")] = string(body)
	p.mu.Unlock()
	if first {
		panic(http.ErrAbortHandler)
	}
	results := make([]map[string]string, strings.Count(string(body), "555010"))
	for i := range results {
		results[i] = map[string]string{"id": "id", "status": "queued"}
	}
	_ = json.NewEncoder(w).Encode(map[string]any{"id": "id", "data": results, "messages": results})
}

func newEmail(t *testing.T, url string, prepare func(outbox.Delivery) error) outbox.Transport {
	sender, err := resend.New(resend.Config{APIKey: "re_test", BaseURL: url})
	require.NoError(t, err)
	transport, err := email.New(email.Config{
		From: "shop@example.test", Sender: sender,
		Render: func(_ context.Context, d outbox.Delivery) (email.Message, error) {
			return email.Message{Subject: "Hello", Text: "Hello"}, prepare(d)
		},
	})
	require.NoError(t, err)
	return transport
}

func newWhatsApp(t *testing.T, url string, prepare func(outbox.Delivery) error) outbox.Transport {
	sender, err := whatsapp.Cloud(whatsapp.CloudConfig{BaseURL: url, Queue: true})
	require.NoError(t, err)
	transport, err := whatsapp.New(whatsapp.Config{
		Sender: sender,
		Credentials: func(context.Context, string) (*whatsapp.Credentials, error) {
			return &whatsapp.Credentials{PhoneNumberID: "1", Token: "token"}, nil
		},
		Params: func(_ context.Context, d outbox.Delivery) (whatsapp.Template, error) {
			return whatsapp.Template{Language: "en"}, prepare(d)
		},
	})
	require.NoError(t, err)
	return transport
}

// The response to a request is lost, and one message cannot be prepared at one of its attempts.
func TestAFailedPreparationCausesNoDuplicates(t *testing.T) {
	for recipients, newTransport := range map[string]func(*testing.T, string, func(outbox.Delivery) error) outbox.Transport{
		"555010%d@example.test": newEmail, "+1202555010%d": newWhatsApp,
	} {
		for _, attempt := range []int{1, 2} {
			p := &provider{requests: map[string]string{}}
			server := httptest.NewServer(p)
			defer server.Close()
			db := sqlitetest.Open(t)
			messages := make([]outbox.Message, 5)
			for i := range messages {
				messages[i] = outbox.Message{Topic: "news", Type: "hello", Recipient: fmt.Sprintf(recipients, i)}
			}
			require.NoError(t, db.Transaction(func(tx *gorm.DB) error {
				_, err := outbox.EnqueueAll(tx, messages)
				return err
			}))
			processor, err := outbox.NewProcessor(db, outbox.ProcessorConfig{
				Logger: slog.New(slog.DiscardHandler),
				Transports: map[string]outbox.Transport{"news": newTransport(t, server.URL, func(d outbox.Delivery) error {
					if d.ID == 3 && d.Attempt == attempt {
						return &policy.Failure{Category: policy.CategoryUnknown, Code: "database"}
					}
					return nil
				})},
			})
			require.NoError(t, err)
			for range 3 {
				processor.ProcessAll(t.Context())
				outboxtest.Elapse(t, db, 10*time.Minute)
			}
			require.Equal(t, len(messages), processor.Totals().Sent, recipients)
			copies := 0
			for _, body := range p.requests {
				copies += strings.Count(body, "555010")
			}
			require.Equal(t, len(messages), copies, "%s, failing at attempt %d", recipients, attempt)
		}
	}
}
