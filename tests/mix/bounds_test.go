package mix

import (
	"cmp"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/tests/internal/virtual"
)

// The bounds on waiting follow from the configuration alone. A bound measured on the code under
// test would take a stall for normal.

// tolerance returns the factor by which a wait may exceed its bound. The bounds are estimates, and
// the guarantees promise no deadline, so a random seed fails only for a wait that is far too long.
func (c config) tolerance() time.Duration {
	if c.Random {
		return 4
	}
	return 1
}

// statement returns how long a statement takes at most.
func (c config) statement() time.Duration {
	if c.SlowStatements {
		return slowestStatement + 2*virtual.Latency
	}
	if c.SlowTable {
		return 2*virtual.Latency + virtual.SlowLatency
	}
	return 2 * virtual.Latency
}

// idle returns for how long at a time no processor works.
func (c config) idle() time.Duration {
	if c.Scheduler {
		return interval
	}
	return 0
}

// slack is how long a message may wait for no particular reason: it can miss a poll, wait behind
// what was claimed ahead, and be passed by claims that start at a cursor.
func (c config) slack() time.Duration {
	return poll + c.idle() + 3*time.Second + 2*c.CallTime + 20*c.statement()
}

// perCall returns how many messages share a call; see docs/batches.md.
func (c config) perCall(keys int) int {
	if c.Batch == 0 || c.Group && c.AtMostOnce ||
		c.Keyed && (keys > 0 || c.Fair || c.PerTenant > 0 || c.Rate.PerSecond > 0) {
		return 1
	}
	return min(c.Batch, cmp.Or(c.ClaimSize, c.Batch))
}

// pass returns how long one process needs for n messages of the given number of tenants, with so
// many ordering keys, if a call takes perCall of them. Each round of calls may wait for a few
// statements.
func (c config) pass(n, tenants, keys, perCall int) time.Duration {
	parallel := (cmp.Or(c.OwnSenders, c.Senders) - c.disturbance().busySenders) * perCall
	parallel = min(parallel, cmp.Or(keys, parallel), cmp.Or(c.PerTenant*tenants, parallel))
	if c.Batch > 0 {
		parallel = min(parallel, cmp.Or(c.ClaimSize, parallel))
	}
	rounds := time.Duration((n + parallel - 1) / parallel)
	calls := rounds * c.CallTime
	statements := rounds * 5 * c.statement()
	if c.Rate.PerSecond > 0 {
		calls = max(calls, time.Duration(float64(n)/c.Rate.PerSecond*float64(time.Second)))
		bursts := time.Duration(n / c.Rate.WithDefaults().Burst)
		// Each claim has two more statements, which take tokens and return the unused ones.
		statements = max(statements+rounds*2*c.statement(), bursts*3*c.statement())
	}
	took := calls*5/4 + statements
	if c.PerTenant > 0 || c.Rate.PerTenant {
		took += turn
	}
	if c.Deploys { // each replacement waits for its calls, and then for the next run of its scheduler
		deploys := float64(took) / float64(deployEvery)
		took += time.Duration(deploys * float64(c.idle()+c.CallTime+10*c.statement()))
		if c.StopTimeout > 0 && keys > 0 { // a key waits for the retry of a message that was cut off
			took += time.Duration((1 + deploys) * float64(backoff+poll))
		}
	}
	return took
}

// turn is how long messages stay in the table that are over the limit of their tenant.
const turn = 3 * time.Second

// backlogPass returns how long one attempt at each message of the backlog takes.
func (c config) backlogPass(perCall int) time.Duration {
	tenants := 2
	if c.OneTenant {
		tenants = 1
	}
	return c.pass(c.Backlog, tenants, c.BacklogKeys, perCall)
}

// drain returns how long the backlog takes if nothing is wrong with it.
func (c config) drain() time.Duration { return c.backlogPass(c.perCall(c.BacklogKeys)) }

// halving returns how long one attempt can take if its call fails as a whole and is halved.
func (c config) halving() time.Duration {
	if !c.WholeCalls {
		return time.Millisecond
	}
	return 2 * time.Duration(c.Batch) * c.CallTime
}

// lastFailures returns how long it takes until the attempts in progress are recorded.
func (c config) lastFailures() time.Duration {
	return c.halving() + c.CallTime + c.Hang + c.slack()/2
}

// maxRetries returns how many attempts a good message may lose because it shares calls with bad
// ones. Under a scheduler, the successes may all go to processes that do not retry its batch. If
// nearly all samples fail too, only its last attempt is sure to find it.
func (c config) maxRetries() int {
	if c.Disturbance == "failing majority" && c.Batch > 0 && c.Scheduler && c.Processes > 1 {
		return outbox.DefaultMaxAttempts - 1
	}
	return 6
}

// allowance returns how long a message may wait that the disturbance does not affect.
func (r *run) allowance(m *message) time.Duration {
	d := r.disturbance()
	allowed := r.slack()
	sharesSenders := m.Topic == topic || r.OwnSenders == 0 && r.Batch == 0 && !r.AtMostOnce
	if sharesSenders {
		allowed += r.pass(waveSize, 3, 0, 1)
	}
	if m.backlog || sharesSenders && !m.first && d.queues != nil && d.queues(r.config) {
		allowed += r.drain()
		if d.comesBack && len(m.earlier) > 0 {
			allowed += r.drain()
		}
		if r.WholeCalls {
			allowed += 2 * r.backlogPass(1)
		}
	}
	if r.Breaker && m.Topic == topic {
		allowed += time.Duration(d.outage) * (cooldown + poll + r.idle() + r.CallTime)
	}
	for _, e := range append(m.earlier[:len(m.earlier):len(m.earlier)], m) {
		allowed += time.Duration(min(e.failed, r.maxRetries())) * (backoff + poll + r.idle() + r.CallTime)
		if e.trait == deferred {
			allowed += deferral + poll + r.idle()
		}
	}
	return r.tolerance() * allowed
}

// recovery returns how long the remaining messages may take after the disturbance.
func (c config) recovery() time.Duration {
	d := c.disturbance()
	allowed := c.drain() + d.lag + c.slack() + c.halving()
	if d.wholeTopic { // the regular messages have waited too, and some fail once or are deferred
		allowed += c.pass(waves*waveSize, 3, 6, 1) + backoff + poll + c.idle()
	}
	if c.Breaker && d.outage > 0 {
		allowed += cooldown + poll + c.idle()
	}
	if c.Requests > 0 {
		allowed += c.throttling()
	}
	if c.SlowTable { // claims then start at the present, and look at the past only every few seconds
		allowed += 5 * time.Second
	}
	return allowed
}

// throttling returns how long the messages take under the provider's limit on requests. The
// provider asks for a wait of one second, and the outbox spreads the refused messages over four
// more. Every other window of the limit may stay unused.
func (c config) throttling() time.Duration {
	calls := (c.Backlog+waves*waveSize)/c.perCall(c.BacklogKeys) + 3*c.Senders*c.Processes // with samples
	return time.Duration(2*calls/c.Requests)*time.Second + 5*time.Second
}
