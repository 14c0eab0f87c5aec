package mix

import (
	"math/rand/v2"
	"net"
	"net/url"
	"os"
	"slices"
	"syscall"
	"time"

	"github.com/gorm-outbox/outbox/tests/internal/virtual"
)

// This file has the disturbances in which something is slow, stalled or half working, but not down.

// disturbDatabase gives the statements of some processes trouble. The operator's have none.
func disturbDatabase(processes []*process, trouble virtual.Trouble) {
	for _, p := range processes {
		virtual.Disturb(p.handle, trouble)
	}
}

const slowestStatement = 3 * time.Second

// slowStatements never ends, so the messages must be delivered in spite of it. In its focus, a claim
// takes more messages than the senders can start, and is older than a second when it returns.
var slowStatements = disturbance{
	name: "slow statements", queues: always,
	begin: func(r *run) {
		disturbDatabase(r.processes, virtual.Trouble{Delay: func() time.Duration {
			return time.Second + rand.N(slowestStatement-time.Second)
		}})
		flood(r)
	},
	adjust: func(c *config) {
		c.SlowStatements, c.SlowTable = true, false
		c.WakeUps, c.Deploys = false, false // no processor would live to see its first claim
	},
	focus: func(c *config) {
		c.batches(30)
		c.Senders, c.OwnSenders, c.Backlog, c.BacklogKeys = 3, 0, 600, 60
	},
}

// stalledCommits outlasts a lease. Claims time out but commit, and must cost no attempt.
var stalledCommits = disturbance{
	name: "stalled commits", wholeTopic: true, queues: always, lag: 2 * poll,
	begin: func(r *run) {
		standby := make(chan struct{})
		disturbDatabase(r.processes, virtual.Trouble{Stall: standby})
		time.AfterFunc(time.Until(r.began.Add(stallTime)), func() { close(standby) })
		flood(r)
	},
	lasts:  stallTime,
	adjust: func(c *config) { c.StalledCommits, c.WakeUps, c.Deploys = true, false, false },
	focus:  func(*config) {},
}

const stallTime = lease + 40*time.Second

// brokenReplica has one process that keeps failing after a short outage has opened the breaker. It
// is nearer to the database, so it is the first to see the end of each cooldown.
var brokenReplica = disturbance{
	name: "broken replica", wholeTopic: true, queues: always, lag: backoff, outage: 2,
	begin: func(r *run) {
		far := func() time.Duration { return 10 * virtual.Latency }
		disturbDatabase(r.processes[1:], virtual.Trouble{Delay: far})
		r.locked(func() { r.outage, r.broken = errDown, r.processes[0] })
		flood(r)
	},
	check: func(r *run) {
		r.locked(func() { r.outage = nil })
		allowed := r.tolerance() * (3*(cooldown+poll+r.idle()) + r.slack())
		sent := func(m *message) bool { return m.Topic == topic && m.copies > 0 }
		if m := r.await(allowed, func(*message) bool { return slices.ContainsFunc(r.all, sent) }); m != nil {
			r.fail(m, "probe: the healthy processes have had no turn for %v", allowed)
		}
		time.Sleep(2 * cooldown)
		disturbDatabase(r.processes, virtual.Trouble{})
	},
	adjust: func(c *config) {
		c.Breaker, c.Processes = true, max(c.Processes, 2)
		c.Jobs, c.Deploys = false, false // a new processor does not know that the last probe was its own
	},
	focus: func(*config) {},
}

// errRefused is what an http.Client returns if nothing listens.
var errRefused = &url.Error{Op: "Post", URL: "https://provider.invalid", Err: &net.OpError{
	Op: "dial", Net: "tcp", Err: os.NewSyscallError("connect", syscall.ECONNREFUSED),
}}

// plainErrors is an outage that outlasts all attempts, so only the breaker can save the messages.
var plainErrors = disturbance{
	name: "plain errors", wholeTopic: true, lasts: time.Minute, queues: always, lag: backoff, outage: 1,
	begin: func(r *run) {
		r.locked(func() { r.outage = errRefused })
		flood(r)
	},
	adjust: func(c *config) { c.Breaker, c.AtMostOnce = true, false }, // any plain error would be final
	focus:  func(c *config) { c.CallTime = 10 * time.Millisecond },
}
