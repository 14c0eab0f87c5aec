package outbox_test

import (
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/internal/testnet"
	"github.com/gorm-outbox/outbox/outboxtest"
	"github.com/gorm-outbox/outbox/outboxtest/sqlitetest"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

// A proxy can respond with 504 after the provider behind it has accepted the message.
func TestTheSampleGatewaySendsAtMostOnce(t *testing.T) {
	var requests atomic.Int64
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		requests.Add(1)
		w.WriteHeader(http.StatusGatewayTimeout)
	}))
	defer server.Close()
	db := sqlitetest.Open(t)
	require.NoError(t, db.Transaction(func(tx *gorm.DB) error {
		_, err := outbox.Enqueue(tx, outbox.Message{Topic: "sms"})
		return err
	}))
	p, err := outbox.NewProcessor(db, outbox.ProcessorConfig{Topics: map[string]outbox.TopicConfig{
		"sms": {Transport: Gateway{server.URL, server.Client()}, AtMostOnce: true},
	}})
	require.NoError(t, err)
	for range 3 {
		p.ProcessAll(t.Context())
		outboxtest.Elapse(t, db, time.Hour)
	}
	require.EqualValues(t, 1, requests.Load())
	var r outbox.Record
	require.NoError(t, db.Take(&r).Error)
	require.Equal(t, "outcome_unknown", *r.LastErrorCategory)
}

// A transport may also convert the error with FailureOf, to set its Scope.
func TestTheSampleGatewayHasAnUnknownOutcomeAfterAResetStream(t *testing.T) {
	server, requests := testnet.Resetting(t)
	_, err := Gateway{server.URL, server.Client()}.Send(t.Context(), outbox.Delivery{Payload: []byte("{}")})
	require.EqualValues(t, 1, requests.Load())
	for _, err := range []error{err, policy.FailureOf(err)} {
		outcome := policy.SettleAtMostOnce(err, 1, 8, policy.Backoff{}, 0)
		require.Equal(t, policy.CategoryOutcomeUnknown, outcome.Category)
	}
}

// net/http repeats a request with an Idempotency-Key if a reused connection breaks.
func TestTheSampleGatewayDoesNotRepeatARequestThatWasRead(t *testing.T) {
	var requests atomic.Int64
	server := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
		if requests.Add(1) == 2 {
			panic(http.ErrAbortHandler)
		}
	}))
	defer server.Close()
	gateway, d := Gateway{server.URL, server.Client()}, outbox.Delivery{ProviderKey: "1", Payload: []byte("{}")}
	_, err := gateway.Send(t.Context(), d)
	require.NoError(t, err)
	_, err = gateway.Send(t.Context(), d)
	require.EqualValues(t, 2, requests.Load())
	require.True(t, policy.SettleAtMostOnce(err, 1, 8, policy.Backoff{}, 0).Unknown)
}

// The error of a malformed response has no type that shows that the request was sent.
func TestTheSampleGatewayHasAKnownOutcomeOnlyAfterAFailedDial(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		conn, _, err := http.NewResponseController(w).Hijack()
		if err != nil {
			panic(err)
		}
		defer conn.Close()
		_, _ = conn.Write([]byte("not HTTP\r\n\r\n"))
	}))
	defer server.Close()
	gateway := Gateway{server.URL, server.Client()}
	outcome := func() policy.Outcome {
		_, err := gateway.Send(t.Context(), outbox.Delivery{})
		return policy.Settle(err, 1, 8, policy.Backoff{}, 0)
	}

	broken := outcome()
	require.Equal(t, policy.StatusPending, broken.Status)
	require.True(t, broken.Unknown)

	server.Close()
	refused := outcome()
	require.Equal(t, policy.StatusPending, refused.Status)
	require.False(t, refused.Unknown)
}

// A provider can accept a message with 303, so what becomes of the next request proves nothing.
func TestTheSampleGatewayFollowsNoRedirect(t *testing.T) {
	closed := httptest.NewServer(http.NotFoundHandler())
	closed.Close()
	for _, location := range []string{closed.URL, "/login"} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.Method == http.MethodPost {
				http.Redirect(w, r, location, http.StatusSeeOther)
			}
		}))
		defer server.Close()
		_, err := Gateway{server.URL, server.Client()}.Send(t.Context(), outbox.Delivery{Payload: []byte("{}")})
		outcome := policy.SettleAtMostOnce(err, 1, 8, policy.Backoff{}, 0)
		require.Equal(t, policy.CategoryOutcomeUnknown, outcome.Category, location)
	}
}
