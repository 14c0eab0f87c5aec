package mix

import (
	"fmt"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/policy"
)

// This file has the disturbances in which the provider fails, or seems to.

var (
	errDown    = &policy.Failure{Category: policy.CategoryNetwork, Code: "connection_refused"}
	errTooMany = &policy.Failure{Category: policy.CategoryRateLimited, RetryAfter: time.Second}
	errHang    = &policy.Failure{Category: policy.CategoryTimeout, OutcomeUnknown: true}
)

// outage lasts until the backlog has failed three times. In its focus, the provider then limits the
// requests, so that every sample takes the place of a whole batch.
var outage = disturbance{
	name: "outage", wholeTopic: true, lasts: 8 * time.Second, queues: always, lag: backoff, outage: 1,
	begin: func(r *run) {
		r.locked(func() { r.outage = errDown })
		flood(r)
	},
	focus: func(c *config) {
		c.batches(30)
		c.Requests, c.Backlog, c.BacklogKeys = 2, 600, 0
		c.Senders, c.OwnSenders, c.CallTime = 8, 0, 200*time.Millisecond
		c.Keys, c.Replace, c.Fair, c.Breaker, c.Jobs = false, false, false, false, false
	},
}

var requestLimit = disturbance{
	name: "request limit", wholeTopic: true, begin: flood, queues: always,
	adjust: func(c *config) { c.Requests = 10 },
}

// accountFault rejects every message of the topic as if its recipient were bad, after each process
// has sent one. In its focus, one process makes all first attempts, and the other only retries.
var accountFault = disturbance{
	name: "account fault", wholeTopic: true, lasts: 12 * time.Second, remove: redrive, queues: always, lag: backoff,
	begin: func(r *run) {
		r.greet("greeting")
		time.Sleep(poll + r.idle()/2)
		r.locked(func() { r.outage = errRecipient })
		flood(r)
	},
	check: func(r *run) {
		rejected := r.mark(func(*message) {}, "status = 'rejected' AND last_error_category = 'number' AND recipient LIKE 'reader%'")
		if most := 9 * int(r.processors.Load()); rejected > most {
			r.t.Errorf("account fault: %d messages are rejected, more than %d", rejected, most)
		}
	},
	adjust: func(c *config) { c.WholeCalls = c.Batch > 0 },
	focus: func(c *config) {
		c.batches(0)
		c.WakeUps, c.Jobs, c.BacklogKeys, c.CallTime = true, false, 0, 10*time.Millisecond
	},
}

// greet enqueues a message in each process, whose wake-up lets that process send it.
func (r *run) greet(name string) {
	for i, p := range r.processes {
		r.enqueueOn(p.handle, &message{name: fmt.Sprint(name, " in process ", i), Message: outbox.Message{
			Topic: topic, Type: "greeting", TenantID: "tenant-2",
		}})
		time.Sleep(100 * time.Millisecond)
	}
}

// hangingMessages has two messages that use up their timeout, and so two senders. In batches they
// would take their whole calls with them.
var hangingMessages = disturbance{
	name: "hanging messages", remove: redrive, queues: always, lag: backoff, busySenders: 2,
	begin: func(r *run) {
		r.locked(func() { r.callError = errHang })
		r.enqueue(r.backlog(0, r.Backlog, func(i int) bool { return i%(r.Backlog/2) == 1 })...)
	},
	adjust: func(c *config) {
		c.batches(0)
		c.Hang, c.PerTenant, c.Deploys, c.Senders = 30*time.Second, 0, false, 8
		c.BacklogKeys = min(c.BacklogKeys, 1) * c.Backlog
	},
	focus: func(c *config) { c.CallTime = 10 * time.Millisecond },
}

// failingMajority is a backlog of which nearly every message fails like an outage, beside a provider
// that accepts the others. They must get past a breaker, and out of their batches.
var failingMajority = disturbance{
	name: "failing majority", remove: redrive, queues: always, lag: backoff, outage: 8,
	begin: func(r *run) {
		r.locked(func() { r.callError = poisons[r.Poison] })
		r.enqueue(r.backlog(0, r.Backlog, func(i int) bool { return r.Breaker || i%30 != 7 })...)
	},
	during: func(r *run, wave int) {
		if wave == 0 && r.Breaker && r.Before { // the first probe is dropped
			r.enqueue(&message{name: "unwanted probe", trait: unwanted, Message: outbox.Message{
				Topic: topic, Type: "rare", TenantID: "tenant-3",
			}})
		}
		for i := 0; wave == waves-1 && !r.Breaker && i < 10; i++ {
			r.greet(fmt.Sprint("greeting ", i))
			time.Sleep(poll)
		}
	},
	adjust: func(c *config) {
		c.CallTime, c.BacklogKeys, c.PerTenant, c.Rate = 10*time.Millisecond, 0, 0, policy.Rate{}
		c.Deploys, c.AtMostOnce, c.Keyed, c.SlowTable = false, false, false, false
		if c.Breaker {
			c.batches(0)
			c.Poison = "500"
		} else { // a job would learn only after a minute that the provider works
			c.Jobs, c.WholeCalls = false, c.Batch > 0
		}
	},
	focus: func(c *config) {
		c.batches(30)
		c.Breaker, c.Before = c.Scheduler, true
	},
}
