package alerts

import (
	"context"
	"slices"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/policy"
)

// quietHours defers every message from the fifth minute of a situation until the next morning. A
// bubble begins at midnight.
func quietHours(_ context.Context, _ outbox.Delivery) outbox.Decision {
	midnight := time.Now().Truncate(24 * time.Hour)
	if time.Since(midnight) < 5*time.Minute {
		return outbox.Decision{}
	}
	return outbox.Decision{Until: midnight.Add(8 * time.Hour), Code: "quiet_hours"}
}

func throttles(scope policy.Scope, wait time.Duration) respond {
	return func(outbox.Delivery) error {
		return &policy.Failure{Category: policy.CategoryRateLimited, RetryAfter: wait, Scope: scope}
	}
}

var inOrder = outbox.Message{OrderingKey: "order:1"}

// waits returns a situation for each reason for which a message waits by design, and those in which
// such a wait must not hide a problem.
func waits() []situation {
	all := []situation{
		{name: "a message behind a scheduled one", lasts: 12, cause: func(s *shop) {
			s.enqueue(1, outbox.Message{OrderingKey: inOrder.OrderingKey, Delay: time.Hour})
			s.enqueue(1, inOrder)
		}},
		{name: "a message behind one that is retried", cause: fail(2, inOrder, policy.CategoryNetwork), lasts: 20, badge: "Failing"},
		{name: "quiet hours and a key", config: outbox.TopicConfig{Before: quietHours}, lasts: 12, cause: func(s *shop) {
			s.pass(3)
			s.enqueue(2, inOrder)
		}},
		{name: "quiet hours after failed attempts", config: outbox.TopicConfig{Before: quietHours}, lasts: 18, cause: func(s *shop) {
			s.pass(1)
			fail(12, outbox.Message{}, policy.CategoryNetwork)(s)
		}},
		{name: "a full mailbox at night", lasts: 18, badge: "Failing", cause: func(s *shop) {
			fail(1, outbox.Message{}, policy.CategoryNetwork)(s)
			s.pass(2)
			s.perMinute = 0
		}},
		{name: "a full mailbox in a nightly digest", lasts: 18, badge: "Failing", cause: func(s *shop) {
			s.perMinute = 0
			s.pass(1)
			time.Sleep(21 * time.Second) // just after the start of a minute
			fail(1, outbox.Message{}, policy.CategoryNetwork)(s)
			s.enqueue(20, outbox.Message{})
		}},
		{name: "a failing tenant that is paused", lasts: 18, cause: func(s *shop) {
			s.perMinute = 0
			fail(12, outbox.Message{TenantID: "acme"}, policy.CategoryNetwork)(s)
			s.pass(2)
			s.run("pause --topic email --tenant acme")
		}},
		{name: "a throttled topic", lasts: 18, badge: "Rate limited by the provider", cause: func(s *shop) {
			s.respond(throttles(policy.ScopeTopic, 30*time.Minute))
		}},
		{
			name: "a burst within five minutes of the topic's rate", lasts: 8,
			config: outbox.TopicConfig{Rate: policy.Rate{PerSecond: 0.2}},
			cause:  func(s *shop) { s.enqueue(30, outbox.Message{}) },
		},
		{
			name: "a backlog behind the topic's rate, which delays every new message", lasts: 12,
			config: outbox.TopicConfig{Rate: policy.Rate{PerSecond: 0.05}},
			cause:  func(s *shop) { s.enqueue(45, outbox.Message{}) },
			alerts: []string{"OutboxLate"}, check: "has been due for", badge: "Late", remedy: redeploy,
		},
		{name: "a short outage for messages that were scheduled for the past", lasts: 8, badge: "Failing", cause: func(s *shop) {
			s.perMinute = 0
			s.pass(2)
			fail(12, outbox.Message{ScheduledFor: time.Now().AddDate(0, 0, -26)}, policy.CategoryNetwork)(s)
		}},
		{
			name: "an outage beside a paused tenant and a full mailbox", fair: true, lasts: 18,
			cause: func(s *shop) {
				fail(1, outbox.Message{}, policy.CategoryNetwork)(s)
				s.run("pause --topic email --tenant acme")
				s.enqueue(1, outbox.Message{TenantID: "acme"})
				s.pass(2)
				s.respond(failsWith(policy.CategoryNetwork))
			},
			alerts: []string{"OutboxFailing"}, check: "failing", badge: "Failing", remedy: afterOutage,
		},
		{
			name: "an outage with a single message", lasts: 18,
			cause: func(s *shop) {
				s.perMinute = 0
				s.pass(2)
				fail(1, outbox.Message{}, policy.CategoryNetwork)(s)
			},
			alerts: []string{"OutboxFailing"}, check: "failing", badge: "Failing", remedy: afterOutage,
		},
	}
	return slices.Concat(all, forgotten, lanes())
}

// forgotten are the pauses of a part of a topic that nobody ends.
var forgotten = []situation{
	{
		name: "a forgotten pause of a tenant", fair: true, lasts: 62,
		cause: func(s *shop) {
			s.perMinute = 1
			s.run("pause --topic email --tenant acme")
			s.enqueue(1, outbox.Message{TenantID: "acme"})
		},
		alerts: []string{"OutboxHeld"}, remedy: repairAnd("resume --topic email --tenant acme"),
	},
	{
		name: "a forgotten pause of a type", lasts: 62,
		cause: func(s *shop) {
			s.perMinute = 1
			s.run("pause --topic email --type digest")
			s.enqueue(1, outbox.Message{Type: "digest"})
		},
		alerts: []string{"OutboxHeld"}, remedy: repairAnd("resume --topic email --type digest"),
	},
}

// lanes holds or limits a part of an otherwise idle topic, for each kind of claim.
func lanes() (all []situation) {
	command := func(args string) func(*shop) { return func(s *shop) { s.run(args) } }
	for _, claim := range []struct {
		name, key string
		fair      bool
	}{{name: ""}, {name: " with Fair", fair: true}, {name: " with a key", key: "order:1"}} {
		for _, lane := range []struct {
			name string
			hold func(*shop)
		}{
			{"a paused tenant", command("pause --topic email --tenant acme")},
			{"a paused type", command("pause --topic email --type digest")},
			{"a throttled tenant", func(s *shop) { s.respond(throttles(policy.ScopeTenant, 30*time.Minute)) }},
			{"a tenant's rate", command("rate --topic email --tenant acme --per-second 0.005")},
		} {
			all = append(all, situation{name: lane.name + claim.name, fair: claim.fair, lasts: 17, cause: func(s *shop) {
				s.perMinute = 0
				s.pass(1)
				lane.hold(s)
				s.enqueue(6, outbox.Message{TenantID: "acme", Type: "digest", OrderingKey: claim.key})
			}})
		}
	}
	return all
}
