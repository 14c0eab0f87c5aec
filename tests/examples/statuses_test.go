package examples

import (
	"fmt"
	"net/http"
	"strconv"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/example/providers"
	"github.com/gorm-outbox/outbox/outboxtest"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// samples returns the sample transports, for a provider that responds to every request with a
// status. The sample of docs/writing-a-transport.md has the same tests in gateway_test.go.
func samples(t *testing.T, status int) map[string]outbox.Transport {
	gateway := startGateway(t, respondWith(status))
	return map[string]outbox.Transport{
		"cheat sheet": gateway,
		"Twilio":      providers.Twilio{URL: gateway.URL},
		"FCM":         providers.FCM{URL: gateway.URL, Client: http.DefaultClient},
	}
}

func TestTheSamplesClassifyEachStatus(t *testing.T) {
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
		for name, transport := range samples(t, status) {
			_, err := transport.Send(t.Context(), outbox.Delivery{Payload: []byte(`"Hi"`)})
			assert.Equal(t, want, policy.FailureOf(err), name)
		}
	}
}

func TestTheSamplesHoldATopicOnlyIfEveryMessageIsAffected(t *testing.T) {
	for status, want := range map[int]policy.HoldReason{
		400: "",
		401: policy.HoldBreakerOpen,
		402: policy.HoldBreakerOpen,
		429: policy.HoldRateLimited,
		503: policy.HoldBreakerOpen,
	} {
		for name, transport := range samples(t, status) {
			t.Run(fmt.Sprint(name, " ", status), func(t *testing.T) {
				db := openCheatSheet(t)
				for n := range 10 {
					rig.Enqueue(t, db, outbox.Message{Topic: "email", Recipient: strconv.Itoa(n), Payload: "Hi"})
				}
				topic := outbox.TopicConfig{Transport: transport, Breaker: policy.Breaker{Failures: 5}}
				summary := outboxtest.DrainWith(t, db, onEmail(topic))
				if want != "" {
					awaitHold(t, db, want)
					return
				}
				require.Equal(t, 10, summary.Retried)
				enqueueEmails(t, db, 1, "")
				topic.Transport = &rig.Mailbox{}
				require.Equal(t, 1, outboxtest.DrainWith(t, db, onEmail(topic)).Sent, "a good message does not wait")
			})
		}
	}
}
