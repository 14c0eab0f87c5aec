package providers

import (
	"context"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/outboxtest"
	"github.com/gorm-outbox/outbox/outboxtest/sqlitetest"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

// responding returns the transports for a provider that always responds with a status.
func responding(t *testing.T, status int) map[string]outbox.Transport {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(status)
	}))
	t.Cleanup(server.Close)
	return map[string]outbox.Transport{
		"Twilio": Twilio{URL: server.URL},
		"FCM":    FCM{URL: server.URL, Client: server.Client()},
	}
}

func TestEachStatusIsClassified(t *testing.T) {
	for status, want := range map[int]policy.Failure{
		400: {},
		401: {Category: policy.CategoryCredentials},
		402: {Category: policy.CategoryBilling},
		403: {},
		404: {},
		429: {Category: policy.CategoryRateLimited, RetryAfter: time.Minute},
		500: {Category: policy.CategoryNetwork, OutcomeUnknown: true},
		503: {Category: policy.CategoryNetwork, OutcomeUnknown: true},
	} {
		want.Code = strconv.Itoa(status)
		for name, transport := range responding(t, status) {
			_, err := transport.Send(t.Context(), outbox.Delivery{Payload: []byte(`"Hi"`)})
			require.Equal(t, want, policy.FailureOf(err), name)
		}
	}
}

func TestATopicIsHeldOnlyIfEveryMessageIsAffected(t *testing.T) {
	for status, held := range map[int]bool{400: false, 401: true, 402: true, 429: true, 503: true} {
		for name, transport := range responding(t, status) {
			db := sqlitetest.Open(t)
			send := func(n int, transport outbox.Transport) outbox.Summary {
				m := outbox.Message{Topic: "notices", Recipient: "ana", Payload: "Hi"}
				require.NoError(t, db.Transaction(func(tx *gorm.DB) error {
					_, err := outbox.EnqueueAll(tx, slices.Repeat([]outbox.Message{m}, n))
					return err
				}))
				return outboxtest.DrainWith(t, db, outbox.ProcessorConfig{Topics: map[string]outbox.TopicConfig{
					"notices": {Transport: transport, Breaker: policy.Breaker{Failures: 5}},
				}})
			}
			send(10, transport)
			accepting := outbox.TransportFunc(func(context.Context, outbox.Delivery) (string, error) { return "", nil })
			require.Equal(t, held, send(1, accepting).Sent == 0, "%s: a good message after %d", name, status)
		}
	}
}
