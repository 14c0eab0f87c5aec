package alerts

import (
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
)

func loginCode(valid time.Duration) func() outbox.Message {
	return func() outbox.Message { return outbox.Message{ExpiresAt: time.Now().Add(valid)} }
}

// outageOf returns a cause: the provider fails, and the shop enqueues one such message a minute.
func outageOf(usual func() outbox.Message) func(*shop) {
	return func(s *shop) {
		s.perMinute, s.usual = 1, usual
		s.pass(1)
		s.respond(failsWith(policy.CategoryNetwork))
	}
}

var wrongPasswordRejects = outbox.TopicConfig{
	Classes: map[policy.Category]policy.Class{policy.CategoryCredentials: policy.Permanent},
}

// wrongPassword returns a cause: after a quiet hour, the provider refuses n messages, which the
// shop enqueues at a rate of 15 an hour.
func wrongPassword(n int) func(*shop) {
	return func(s *shop) {
		s.perMinute = 0
		s.pass(61)
		s.respond(failsWith(policy.CategoryCredentials))
		for range n {
			s.pass(4)
			s.enqueue(1, outbox.Message{})
		}
	}
}

// losses are the ways in which a topic can deliver nothing although no message gets old.
var losses = []situation{
	{
		name: "an outage of messages that expire", cause: outageOf(loginCode(10 * time.Minute)), lasts: 17,
		alerts: []string{"OutboxFailing"}, check: "failing", badge: "Failing", remedy: afterOutage,
	},
	{
		name: "an outage of messages that are replaced", lasts: 18,
		cause:  outageOf(func() outbox.Message { return outbox.Message{OrderingKey: "price", Replace: true} }),
		alerts: []string{"OutboxFailing"}, check: "failing", badge: "Failing", remedy: afterOutage,
	},
	{
		name: "an outage of messages with one attempt", lasts: 19,
		cause:  outageOf(func() outbox.Message { return outbox.Message{MaxAttempts: 1} }),
		alerts: []string{"OutboxFailing", "OutboxDead"}, check: "failing", badge: "Failing", remedy: afterOutage,
	},
	{
		name: "messages that expire in a backlog", lasts: 6, config: outbox.TopicConfig{Rate: policy.Rate{PerSecond: 0.1}},
		cause:  func(s *shop) { s.enqueue(30, loginCode(2*time.Minute)()) },
		alerts: []string{"OutboxRejecting"}, check: "expired", badge: "Rejected or expired", remedy: redeploy, clears: 58,
	},
	{
		name: "a wrong password that rejects three messages", config: wrongPasswordRejects, lasts: 2,
		cause:  wrongPassword(3),
		alerts: []string{"OutboxRejecting"}, check: "rejected", badge: "Rejected or expired",
		remedy: follow("OutboxRejecting", policy.CategoryCredentials),
	},
	{name: "a wrong password that rejects two messages", config: wrongPasswordRejects, cause: wrongPassword(2), lasts: 5},
	{
		name: "a few rejections for credentials among sent messages", config: wrongPasswordRejects, lasts: 5,
		cause: fail(3, outbox.Message{}, policy.CategoryCredentials),
	},
	{
		name: "a few rejections for credentials and no counts", config: wrongPasswordRejects, lasts: 5,
		cause: func(s *shop) {
			rig.Exec(s.t, s.operator, "DROP TABLE outbox_minutes")
			fail(3, outbox.Message{}, policy.CategoryCredentials)(s)
		},
	},
	{name: "a few messages that expire", lasts: 5, cause: func(s *shop) {
		fail(9, loginCode(2*time.Minute)(), policy.CategoryNetwork)(s)
	}},
}
