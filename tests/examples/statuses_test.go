package examples

import (
	"strconv"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/outboxtest"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
)

func TestTheCheatSheetClassifiesEachStatus(t *testing.T) {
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
		_, err := startGateway(t, respondWith(status)).Send(t.Context(), outbox.Delivery{Payload: []byte(`"Hi"`)})
		require.Equal(t, want, policy.FailureOf(err))
	}
}

func TestTheCheatSheetHoldsATopicOnlyIfEveryMessageIsAffected(t *testing.T) {
	for status, want := range map[int]policy.HoldReason{
		400: "",
		401: policy.HoldBreakerOpen,
		402: policy.HoldBreakerOpen,
		429: policy.HoldRateLimited,
		503: policy.HoldBreakerOpen,
	} {
		t.Run(strconv.Itoa(status), func(t *testing.T) {
			db, transport := openCheatSheet(t), startGateway(t, respondWith(status))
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
