package outbox_test

import (
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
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

// gatewayResponding returns the sample transport, for a provider that always responds with status.
func gatewayResponding(t *testing.T, status int) Gateway {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(status)
	}))
	t.Cleanup(server.Close)
	return Gateway{server.URL, server.Client()}
}

func TestTheSampleGatewayClassifiesEachStatus(t *testing.T) {
	for status, want := range map[int]policy.Failure{
		400: {},
		401: {Category: policy.CategoryCredentials},
		402: {Category: policy.CategoryBilling},
		403: {},
		404: {},
		422: {Category: policy.CategoryRejected},
		429: {Category: policy.CategoryRateLimited, RetryAfter: time.Minute},
		500: {Category: policy.CategoryNetwork, OutcomeUnknown: true},
		503: {Category: policy.CategoryNetwork, OutcomeUnknown: true},
	} {
		want.Code = strconv.Itoa(status)
		_, err := gatewayResponding(t, status).Send(t.Context(), outbox.Delivery{Payload: []byte("{}")})
		require.Equal(t, want, policy.FailureOf(err))
	}
}

func TestTheSampleGatewayHoldsATopicOnlyIfEveryMessageIsAffected(t *testing.T) {
	for status, held := range map[int]bool{400: false, 401: true, 402: true, 429: true, 503: true} {
		db := sqlitetest.Open(t)
		send := func(n, status int) outbox.Summary {
			require.NoError(t, db.Transaction(func(tx *gorm.DB) error {
				_, err := outbox.EnqueueAll(tx, slices.Repeat([]outbox.Message{{Topic: "sms"}}, n))
				return err
			}))
			return outboxtest.DrainWith(t, db, outbox.ProcessorConfig{Topics: map[string]outbox.TopicConfig{
				"sms": {Transport: gatewayResponding(t, status), Breaker: policy.Breaker{Failures: 5}},
			}})
		}
		send(10, status)
		require.Equal(t, held, send(1, http.StatusAccepted).Sent == 0, "a good message after %d", status)
	}
}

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
