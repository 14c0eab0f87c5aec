package mix

import (
	"cmp"
	"errors"
	"slices"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/gorm-outbox/outbox/tests/internal/virtual"
	"github.com/stretchr/testify/require"
)

// A disturbance is something that goes wrong with some messages. It always comes with the backlog.
type disturbance struct {
	name   string
	adjust func(*config)   // sets what the disturbance needs
	focus  func(*config)   // see config.focus; nil: none
	begin  func(*run)      // before the first wave
	during func(*run, int) // after each wave is due
	check  func(*run)      // before the provider works again
	remove func(*run)      // what the operator does once the provider works again

	// queues reports whether regular messages may have to wait for one pass over the backlog. Nil:
	// they may not.
	queues func(config) bool
	// comesBack means that the backlog is postponed, not sent. It is due again within seconds, so a
	// message that queues again behind an earlier one of its key may wait for a second pass.
	comesBack bool
	// lag is how long the backlog may stay where it is after the disturbance is removed.
	lag time.Duration
	// outage is for how many cooldowns it may open a breaker.
	outage int
	// lasts is how long it lasts at least.
	lasts time.Duration
	// wholeTopic means that it affects every message of the topic.
	wholeTopic bool
	// busySenders is how many senders it keeps from other messages.
	busySenders int
}

func (c config) disturbance() disturbance {
	return disturbances[slices.IndexFunc(disturbances, func(d disturbance) bool { return d.name == c.Disturbance })]
}

const retryAfter = 5 * time.Second

var (
	errRecipient = &policy.Failure{Category: policy.CategoryNumber, Code: "unknown_user"}
	errTemplate  = &policy.Failure{Category: policy.CategoryTemplate, Code: "render"}
	errThrottled = &policy.Failure{Category: policy.CategoryRateLimited, RetryAfter: retryAfter, Scope: policy.ScopeTenant}
	errFull      = &policy.Failure{Category: policy.CategoryRateLimited, RetryAfter: time.Hour, RetryAlone: true}

	poisons = map[string]error{
		"panic": errPanic,
		"error": errors.New("cannot encode the payload"),
		"500":   &policy.Failure{Category: policy.CategoryNetwork, Code: "500"},
	}
)

var disturbances = []disturbance{
	{
		name: "bad recipients", focus: limitedTenant, begin: refuse(errRecipient, every), remove: redrive,
		queues: always, lag: backoff,
	},
	{name: "broken template", begin: refuse(errTemplate, every), remove: redrive, queues: always},
	{
		name: "poison payload", focus: poisonedBatches, begin: poison, during: morePoison, remove: redrive,
		queues: always, lag: backoff, outage: 4,
	},
	{name: "flooding tenant", adjust: longFlood, begin: flood, queues: floodQueues},
	{
		name: "slowed tenant", adjust: oneTenant, focus: lowRate, begin: slowDown,
		remove: func(r *run) { r.setRate(0) }, queues: slowClaims, comesBack: true, lag: 5 * time.Second,
	},
	{name: "throttled tenant", adjust: oneTenant, begin: refuse(errThrottled, every), queues: slowClaims, lag: 2 * retryAfter},
	pause("paused tenant", outbox.Lane{Topic: topic, TenantID: backlogTenant}),
	pause("paused type", outbox.Lane{Topic: topic, Type: backlogType}),
	{name: "blocked keys", adjust: blockKeys, begin: refuseHeads, remove: redrive, queues: always},
	{name: "killed worker", begin: kill, remove: releaseLeases, queues: always},
	{name: "lost responses", begin: loseResponses, remove: redrive, queues: always, lag: backoff, outage: 2},
	{name: "redrive", begin: rejectHalf, during: redriveSlowly, remove: redrive, queues: always, lag: redriveTime},
	{name: "late commit", adjust: longDrain, focus: func(*config) {}, begin: flood, during: commitLate, queues: always},
	outage, requestLimit, accountFault, hangingMessages, failingMajority,
	slowStatements, stalledCommits, brokenReplica, plainErrors,
}

func always(config) bool { return true }
func every(int) bool     { return true }
func none(int) bool      { return false }

// refuse returns the beginning of a disturbance in which the provider fails for the bad messages.
func refuse(err error, bad func(int) bool) func(*run) {
	return func(r *run) {
		r.locked(func() {
			r.refusal = err
			if r.WholeCalls && err == errRecipient {
				r.callError = err
			}
		})
		r.enqueue(r.backlog(0, r.Backlog, bad)...)
	}
}

// limitedTenant makes the runs that each retry cuts short fill their tenant's places.
func limitedTenant(c *config) {
	c.batches(0)
	c.PerTenant, c.OneTenant, c.Jobs = 2, true, false
	c.BacklogKeys, c.CallTime, c.Backlog = 4, 200*time.Millisecond, 80
	c.Block = false
}

// repair makes the provider work again.
func (r *run) repair() {
	r.locked(func() {
		r.refusal, r.callError, r.outage = nil, nil, nil
		r.toLose, r.pausedSince = 0, time.Time{}
		r.broken = nil
	})
}

// redrive retries all messages that are dead or wait for a retry.
func redrive(r *run) { r.redrive(0) }

func (r *run) redrive(rate float64) {
	r.mark(func(m *message) { m.redriven = time.Now() }, "status IN ('rejected', 'failed')")
	for _, f := range []outbox.Filter{
		// Only those that were marked: another one can die before the next statement.
		{Statuses: []outbox.Status{outbox.StatusRejected, outbox.StatusFailed}, EndedTo: time.Now()},
		{Statuses: []outbox.Status{outbox.StatusPending}},
	} {
		f.Many = true
		_, err := outbox.Redrive(r.app, outbox.RedriveOptions{Rate: rate, Filter: f})
		require.NoError(r.t, err)
	}
}

// poisonedBatches leaves a scheduler's jobs to find the poison with samples alone.
func poisonedBatches(c *config) {
	c.batches(30)
	c.Jobs, c.Breaker, c.BacklogKeys, c.CallTime = true, false, 0, 10*time.Millisecond
}

func poison(r *run) {
	r.locked(func() { r.callError = poisons[r.Poison] })
	r.enqueue(r.backlog(0, r.Backlog, func(i int) bool { return i == 0 || i == r.Backlog-2 })...)
}

// morePoison adds a poison message that can share a call with those of the next wave.
func morePoison(r *run, wave int) {
	if wave == 0 {
		r.enqueue(&message{name: "poison", bad: true, Message: outbox.Message{
			Topic: topic, TenantID: "tenant-0", ScheduledFor: r.waveTime(1),
		}})
	}
}

func flood(r *run) { r.enqueue(r.backlog(0, r.Backlog, none)...) }

// longFlood makes the flood last well beyond the slack if other tenants must not wait for it.
func longFlood(c *config) {
	c.OneTenant = true
	if floodQueues(*c) {
		return
	}
	c.CallTime, c.Senders, c.Backlog = time.Second, 3, 60
	// PerTenant only keeps senders free. If those cannot keep up with the regular messages, the
	// flood stays under its limit, and is sent first because it is older.
	if !takesTurns(*c) {
		c.Senders += c.PerTenant
	}
}

// floodQueues is false if the settings promise other tenants their share. Batches with groups claim
// far ahead, and a new processor begins its walk over ordering keys at the first.
// PerTenant without Fair has to claim and release the flood to get past it.
func floodQueues(c config) bool {
	passes := takesTurns(c) || c.PerTenant > 0 && !slowClaims(c)
	return !passes || c.Group || c.Deploys && c.BacklogKeys > 0
}

// takesTurns reports whether Fair applies to the backlog. It does not apply to ordering keys.
func takesTurns(c config) bool { return c.Fair && c.BacklogKeys == 0 }

// slowClaims reports whether claiming and releasing the backlog takes as long as sending it. It
// does if each claim is slow and takes only a few messages.
func slowClaims(c config) bool {
	smallBatches := c.Batch > 0 && c.Batch*cmp.Or(c.OwnSenders, c.Senders) <= smallClaim
	topicRate := c.Rate.PerSecond > 0 && !c.Rate.PerTenant
	return c.SlowTable && (c.AtMostOnce || c.ClaimSize > 0 || smallBatches || topicRate)
}

// lowRate would let the backlog use up the topic's rate for half a minute.
func lowRate(c *config) {
	c.Rate, c.BacklogKeys, c.Fair = policy.Rate{PerSecond: 5, Burst: 5}, 0, false
}

func slowDown(r *run) {
	r.setRate(0.2)
	time.Sleep(poll + virtual.SlowLatency)
	r.enqueue(r.backlog(0, r.Backlog, every)...)
}

func (r *run) setRate(perSecond float64) {
	require.NoError(r.t, outbox.SetRate(r.app, outbox.TenantRate{Topic: topic, TenantID: backlogTenant, PerSecond: perSecond}))
}

// pause returns the disturbance in which an operator pauses the backlog. If the backlog is huge,
// the operator cancels the excess before the rest is resumed.
func pause(name string, lane outbox.Lane) disturbance {
	begin := func(r *run) {
		size := r.Backlog
		if r.Huge {
			size = hugeSize
		}
		r.enqueue(r.backlog(0, size, every)...)
		require.NoError(r.t, outbox.Pause(r.app, lane, outbox.PauseOptions{}))
		r.locked(func() { r.pausedSince = time.Now() })
	}
	remove := func(r *run) {
		if r.Huge {
			first := r.all[slices.IndexFunc(r.all, func(m *message) bool { return m.backlog })]
			excess := outbox.Filter{Type: backlogType, IDFrom: first.id + int64(r.Backlog), Many: true}
			_, err := outbox.CancelAll(r.app, outbox.CancelOptions{Filter: excess})
			require.NoError(r.t, err)
			r.mark(func(m *message) { m.withdrawn = true }, "status = 'cancelled'")
		}
		_, err := outbox.Resume(r.app, lane)
		require.NoError(r.t, err)
	}
	adjust := func(c *config) { c.OneTenant = c.OneTenant || lane.TenantID != "" }
	focus := func(c *config) { c.Huge, c.Keys, c.Jobs = true, true, true } // a walk of several steps
	return disturbance{name: name, adjust: adjust, focus: focus, begin: begin, remove: remove}
}

func oneTenant(c *config) { c.OneTenant = true }
func blockKeys(c *config) { c.BacklogKeys = max(c.BacklogKeys, 4) }

// refuseHeads stops each key of the backlog at its first message: that is rejected if this blocks
// the key, and otherwise waits for an hour.
func refuseHeads(r *run) {
	err := errFull
	if r.Block {
		err = errTemplate
	}
	refuse(err, func(i int) bool { return i < r.BacklogKeys })(r)
}

// kill replaces a process in the middle of a call.
func kill(r *run) {
	flood(r)
	victim := r.processes[0]
	for victim.calls.Load() < 2 && time.Now().Before(r.waveTime(0)) {
		time.Sleep(r.CallTime / 4)
		victim = slices.MaxFunc(r.processes, func(a, b *process) int { return int(a.calls.Load() - b.calls.Load()) })
	}
	victim.killed.Store(true)
	victim.stop()
	leased := r.mark(func(m *message) {
		m.orphaned = true
		m.mayBeDead = m.mayBeDead || r.AtMostOnce
	}, "lease_owner = ?", victim.owner)
	// Besides those in calls, the outcomes of the calls before may not have been recorded yet.
	if most := 2 * cmp.Or(r.OwnSenders, r.Senders) * max(r.Batch, 1); r.AtMostOnce && leased > most {
		r.t.Errorf("isolation: the killed process leaves %d messages in doubt, more than %d", leased, most)
	}
	r.startProcess()
}

func releaseLeases(r *run) {
	for _, p := range r.processes {
		if p.killed.Load() {
			_, err := outbox.ReleaseLeases(r.app, p.owner)
			require.NoError(r.t, err)
		}
	}
	if r.AtMostOnce { // the next claims end them as failed
		time.Sleep(r.slack())
		redrive(r)
	}
}

// loseResponses loses every other one of the next responses, after the provider has accepted the
// messages.
func loseResponses(r *run) {
	r.locked(func() { r.toLose = 9 })
	flood(r)
}

// redriveTime is the time over which redriveSlowly spreads the messages.
const redriveTime = 10 * time.Second

func rejectHalf(r *run) {
	r.locked(func() { r.refusal = errTemplate })
	r.enqueue(r.backlog(0, r.Backlog/2, every)...)
}

// redriveSlowly redrives the rejected half of the backlog among the regular messages. The other
// half comes while some of them still wait.
func redriveSlowly(r *run, wave int) {
	switch wave {
	case 0:
		r.repair()
		r.redrive(float64(r.Backlog/2) / redriveTime.Seconds())
	case 2:
		r.enqueue(r.backlog(r.Backlog/2, r.Backlog, none)...)
	}
}

// longDrain makes the backlog last for twenty seconds in plain claims, which continue at a cursor.
func longDrain(c *config) {
	c.batches(0)
	c.Fair, c.Keys, c.BacklogKeys, c.PerTenant = false, false, 0, 0
	c.Senders, c.OwnSenders, c.CallTime = 3, 0, 500*time.Millisecond
	c.Backlog = 120 * c.Processes
}

// commitLate adds a message whose transaction began before the backlog.
func commitLate(r *run, wave int) {
	if wave == 0 {
		m := &message{name: "late message", first: true, Message: outbox.Message{
			Topic: topic, TenantID: "tenant-2", ScheduledFor: time.Now().Add(time.Hour),
		}}
		r.enqueue(m)
		r.locked(func() { m.due = time.Now() })
		rig.Exec(r.t, r.app, "UPDATE outbox SET due_at = '1999-12-31 23:59:59.000' WHERE id = ?", m.id)
	}
}
