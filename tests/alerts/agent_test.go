package alerts

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/assert"
)

// startAgent replaces the processor, and every trace of it, by an agent. That polls one replica
// twice a minute, and acknowledges at another.
func startAgent(s *shop) {
	s.stop()
	rig.Exec(s.t, s.operator, "DELETE FROM outbox_workers")
	rig.Exec(s.t, s.operator, "DELETE FROM outbox_minutes")
	polled, acked := s.start("api", false), s.start("api", false)
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	s.stopWorker = func() {
		cancel()
		running.Wait()
	}
	running.Go(func() {
		for ctx.Err() == nil {
			messages, err := outbox.Claim(polled.db, agentOptions)
			assert.NoError(s.t, err)
			for _, m := range messages {
				if _, cause := s.send(ctx, m.Delivery); cause != nil {
					_, err = outbox.Fail(acked.db, m.Token, cause)
				} else {
					err = outbox.Complete(acked.db, m.Token, "")
				}
				assert.NoError(s.t, err)
			}
			time.Sleep(30 * time.Second)
		}
	})
}

var agentOptions = outbox.ClaimOptions{Topic: topic, Owner: "till-3", Limit: 10}

// givesBack returns a cause: an agent gives every message back.
func givesBack(f policy.Failure) func(*shop) {
	f.Unattempted = true
	return func(s *shop) {
		startAgent(s)
		s.respond(func(outbox.Delivery) error { return f })
	}
}

// twoMessages returns a cause like the given one, in a shop that then enqueues only two messages.
func twoMessages(cause func(*shop)) func(*shop) {
	return func(s *shop) {
		cause(s)
		s.perMinute = 0
		s.enqueue(2, outbox.Message{})
	}
}

var agents = []situation{
	{name: "a working agent", cause: startAgent, lasts: 30},
	{name: "an idle agent", cause: func(s *shop) { startAgent(s); s.perMinute = 0 }, lasts: 30},
	{
		// Only the counts of the replica that acknowledges show that most attempts succeed.
		name: "a working agent with one bad message", lasts: 25, badge: "Failing",
		cause: func(s *shop) {
			startAgent(s)
			fail(1, outbox.Message{}, policy.CategoryNetwork)(s)
		},
	},
	{
		name: "a printer without paper", lasts: 18,
		cause:  givesBack(policy.Failure{Category: "printer", Code: "no_paper", RetryAfter: time.Minute}),
		alerts: []string{"OutboxFailing"}, check: "failing", badge: "Failing", remedy: (*shop).repair, clears: 5,
	},
	{
		name: "an agent that gives messages back with a code", lasts: 18,
		cause:  twoMessages(givesBack(policy.Failure{Code: "no_paper"})),
		alerts: []string{"OutboxFailing"}, check: "failing", badge: "Failing", remedy: (*shop).repair,
	},
	{
		name: "an agent that gives messages back with a delay", lasts: 18,
		cause:  twoMessages(givesBack(policy.Failure{RetryAfter: 5 * time.Minute})),
		alerts: []string{"OutboxFailing"}, check: "failing", badge: "Failing", remedy: (*shop).repair, clears: 6,
	},
	{name: "an agent that gives no reason", cause: twoMessages(givesBack(policy.Failure{})), lasts: 18},
	{
		name: "an agent with quiet hours", lasts: 18,
		cause: givesBack(policy.Failure{Category: policy.CategoryDeferred, Code: "night", RetryAfter: time.Hour}),
	},
	{
		name: "an agent with a limit", lasts: 18,
		cause: twoMessages(givesBack(policy.Failure{Category: policy.CategoryRateLimited, RetryAfter: time.Minute})),
	},
	{
		name: "an agent that has died", lasts: 22,
		cause: func(s *shop) {
			startAgent(s)
			s.pass(2)
			s.stop()
		},
		alerts: []string{"OutboxLate", "OutboxUnserved"},
		check:  "no processor has served", badge: "No processor", remedy: startAgent, clears: 5,
	},
	{
		name: "an agent that has died with the last message", lasts: 22,
		cause: func(s *shop) {
			startAgent(s)
			s.closeForTheNight()
			s.enqueue(1, outbox.Message{})
			messages, err := outbox.Claim(s.operator, agentOptions)
			assert.NoError(s.t, err)
			assert.NotEmpty(s.t, messages)
		},
		alerts: []string{"OutboxUnserved"},
		check:  "no processor has served", badge: "No processor", remedy: startAgent,
	},
}

func TestAlertsOfAnAgent(t *testing.T) {
	rig.Long(t, "promtool and a build of the command")
	_, err := command()
	assert.NoError(t, err)
	for _, c := range agents {
		t.Run(c.name, func(t *testing.T) { c.test(t, false) })
	}
}
