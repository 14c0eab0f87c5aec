package providers

import (
	"context"
	"fmt"
	"io"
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
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

// effect is what a response does to its message and to the others of its topic.
type effect int

const (
	retried  effect = iota // the message waits, and the others are sent
	rejected               // the message is rejected, and the others are sent
	held                   // the whole topic waits
)

// response is a provider's response, and what its sample must make of it.
type response struct {
	status int
	body   string
	want   policy.Failure // whose Code defaults to the status
	effect effect
}

var (
	credentials = policy.Failure{Category: policy.CategoryCredentials}
	billing     = policy.Failure{Category: policy.CategoryBilling}
	outage      = policy.Failure{Category: policy.CategoryNetwork, OutcomeUnknown: true}
	refusal     = policy.Failure{Category: policy.CategoryRejected}
)

func firebaseError(code string) string {
	return `{"error":{"details":[{"errorCode":"` + code + `"},{"reason":"another detail"}]}}`
}

var responses = map[string][]response{
	"Slack": {
		{302, "", refusal, rejected},
		{400, "invalid_payload", refusal, rejected},
		{401, "", policy.Failure{}, retried},
		{403, "action_prohibited", refusal, rejected},
		{404, "channel_not_found", refusal, rejected},
		{408, "", policy.Failure{}, retried},
		{410, "channel_is_archived", refusal, rejected},
		{429, "", policy.Failure{Category: policy.CategoryRateLimited, RetryAfter: 30 * time.Second}, held},
		{500, "rollup_error", outage, held},
		{503, "", outage, held},
	},
	"FCM": {
		{302, "", policy.Failure{}, retried},
		{400, "", policy.Failure{}, retried},
		{401, "", credentials, held},
		{401, firebaseError("THIRD_PARTY_AUTH_ERROR"), policy.Failure{Code: "THIRD_PARTY_AUTH_ERROR"}, retried},
		{402, "", billing, held},
		{403, `{"error":{"status":"PERMISSION_DENIED"}}`, credentials, held},
		{403, firebaseError("SENDER_ID_MISMATCH"), policy.Failure{Code: "SENDER_ID_MISMATCH"}, retried},
		{404, "", policy.Failure{}, retried},
		{404, firebaseError("UNREGISTERED"),
			policy.Failure{Category: policy.CategoryNumber, Code: "UNREGISTERED"}, rejected},
		{429, firebaseError("QUOTA_EXCEEDED"),
			policy.Failure{Category: policy.CategoryRateLimited, RetryAfter: time.Minute, RetryAlone: true}, retried},
		{500, "", outage, held},
		{503, "", outage, held},
	},
	"Twilio": {
		{302, "", policy.Failure{}, retried},
		{400, "", policy.Failure{}, retried},
		{400, `{"code":21211}`, policy.Failure{Category: policy.CategoryNumber, Code: "21211"}, rejected},
		{401, "", credentials, held},
		{402, "", billing, held},
		{403, "", policy.Failure{}, retried},
		{403, `{"code":20403}`, policy.Failure{Category: policy.CategoryCredentials, Code: "20403"}, held},
		{404, "", policy.Failure{}, retried},
		{429, "", policy.Failure{Category: policy.CategoryRateLimited, RetryAfter: time.Minute}, held},
		{500, "", outage, held},
		{503, "", outage, held},
	},
}

// responding returns a sample whose provider always gives the same response. The test fails if the
// sample follows its Location.
func responding(t *testing.T, sample string, with response) outbox.Transport {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !assert.Equal(t, "/", r.URL.Path, "%s has followed a redirect", sample) {
			return // with 200, like Slack's page for an unknown URL
		}
		w.Header().Set("Location", "/elsewhere")
		w.Header().Set("Retry-After", "30")
		w.WriteHeader(with.status)
		_, _ = io.WriteString(w, with.body)
	}))
	t.Cleanup(server.Close)
	return map[string]outbox.Transport{
		"Slack":  Slack{"ana": server.URL},
		"FCM":    FCM{URL: server.URL, Client: server.Client()},
		"Twilio": Twilio{URL: server.URL},
	}[sample]
}

func eachResponse(t *testing.T, test func(t *testing.T, transport outbox.Transport, r response)) {
	for sample, all := range responses {
		for _, r := range all {
			t.Run(fmt.Sprint(sample, " ", r.status), func(t *testing.T) { test(t, responding(t, sample, r), r) })
		}
	}
}

var greeting = outbox.Delivery{Recipient: "ana", Payload: []byte(`"Hi"`)}

func TestEachStatusIsClassified(t *testing.T) {
	eachResponse(t, func(t *testing.T, transport outbox.Transport, r response) {
		if r.want.Code == "" {
			r.want.Code = strconv.Itoa(r.status)
		}
		_, err := transport.Send(t.Context(), greeting)
		require.Equal(t, r.want, policy.FailureOf(err))
	})
}

func TestNoSampleFollowsARedirect(t *testing.T) {
	for sample := range responses {
		for _, status := range []int{301, 302, 303, 307, 308} {
			_, err := responding(t, sample, response{status: status}).Send(t.Context(), greeting)
			require.Equal(t, strconv.Itoa(status), policy.FailureOf(err).Code, sample)
		}
	}
}

func TestATopicIsHeldOnlyIfEveryMessageIsAffected(t *testing.T) {
	eachResponse(t, func(t *testing.T, transport outbox.Transport, r response) {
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
		failing := send(10, transport)
		require.Zero(t, failing.Sent)
		require.Equal(t, r.effect == rejected, failing.Rejected == 10, failing)
		accepting := outbox.TransportFunc(func(context.Context, outbox.Delivery) (string, error) { return "", nil })
		require.Equal(t, r.effect == held, send(1, accepting).Sent == 0, "a good message afterwards")
	})
}
