package worker

import (
	"context"
	"slices"
	"time"

	"github.com/gorm-outbox/outbox/policy"
)

// courier is one sender of a pipeline. It takes a batch from the queue, and delivers it and the
// claims that follow in its runs. Without Topic.Batch, a batch has one message.
//
// Code of the application can end the goroutine with runtime.Goexit, or never return. The courier
// therefore has all its state in fields, so that another goroutine can continue where it was.
type courier struct {
	*pipeline
	ctx    context.Context // never cancelled
	source <-chan []*claim // the queue; nil: it ends after its first batch

	busy     bool       // it has a slot of the pool
	tenant   *tenant    // whose slot it has; nil: none
	todo     [][]*claim // batches that it has not started
	starting []*claim   // the batch that may start
	attempt  *attempt   // ready for the transport
	next     []*claim   // the next claims of the runs
	reports  []report   // of concluded attempts
	reported int        // how many of them are done
}

// report is an attempt at one message, for OnEvent, the log and the instruments.
type report struct {
	outcome outcome
	verdict Verdict
	took    time.Duration
}

// run delivers batches until the queue is closed.
func (k *courier) run() {
	ended := false // for this goroutine
	defer func() {
		if !ended {
			go k.run()
		}
	}()
	for !ended {
		switch {
		case len(k.reports) > 0:
			k.report()
		case k.attempt != nil:
			a := k.attempt
			k.attempt = nil
			a.call(&ended)
		case len(k.starting) > 0:
			k.begin()
		case len(k.todo) > 0:
			last := len(k.todo) - 1
			k.starting = k.withhold(k.todo[last])
			k.todo = slices.Delete(k.todo, last, last+1)
		case len(k.next) > 0:
			k.todo, k.next = k.pool.calls.bundle(k.todo, k.next), nil
		default:
			ended = !k.fetch()
		}
	}
}

// fetch returns the slots of the finished batch and waits for another. It returns false at the end.
func (k *courier) fetch() bool {
	if k.busy {
		k.free(k.tenant)
		k.busy, k.starting = false, nil // or it would keep the payloads in memory
	}
	if k.source != nil {
		for batch := range k.source {
			if t, entered := k.enter(k.ctx, batch); entered {
				k.take(batch, t)
				return true
			}
		}
	}
	k.senders.Done()
	return false
}

// take waits for a slot of the pool, which overlapping calls of RunOnce and Run share.
func (k *courier) take(batch []*claim, t *tenant) {
	k.pool.slots <- struct{}{}
	k.busy, k.tenant, k.todo = true, t, append(k.todo, batch)
}

// withhold releases the claims that may not start, records which messages have expired, and returns
// the others. A repeated call is released as a whole.
func (k *courier) withhold(batch []*claim) []*claim {
	releases := func(c *claim) bool {
		return closed(k.stop) || c.blocked || c.left() < c.settings.Timeout+LeaseMargin
	}
	holds := func(c *claim) bool { return c.wait > 0 || !k.shared.lanes.Allow(c.Claim, c.probes) }
	if batch[0].Call != 0 {
		released, held := slices.ContainsFunc(batch, releases), k.holdTogether(batch)
		releases, holds = func(*claim) bool { return released }, func(*claim) bool { return held }
	}
	var all outcome
	batch = slices.DeleteFunc(batch, func(c *claim) bool {
		switch {
		case releases(c):
			k.add(&all, c.unattempted(policy.StatusPending), true)
		case holds(c):
			k.add(&all, c.heldBack(), true)
		case c.expired():
			k.add(&all, c.unattempted(policy.StatusExpired), true)
		default:
			return false
		}
		return true
	})
	if all.claim != nil {
		k.toRecorder(all)
	}
	return batch
}

// begin starts the instruments and the timeout of an attempt, and calls Before.
func (k *courier) begin() {
	for _, c := range k.starting {
		k.sender.beginAttempt(k.ctx, c)
	}
	first := k.starting[0]
	a := &attempt{courier: k, claims: k.starting, began: time.Now()}
	a.limited = deadline{parent: first.ctx, at: a.began.Add(first.settings.Timeout)}
	k.starting, k.attempt = nil, a
	if first.before != nil {
		a.decide()
	}
}

// conclude passes outcomes to the recorder, which writes them in one statement. They are reported
// afterwards, so that OnEvent does not delay the write. goesOn means that their runs may continue.
func (k *courier) conclude(claims []*claim, verdicts []Verdict, took time.Duration, goesOn bool) {
	k.pool.observe(took)
	var all outcome
	for i, c := range claims {
		v := verdicts[i]
		o := k.sender.outcome(v, c)
		if k.shared.cfg.OnEvent != nil && !v.Unattempted {
			o.attempt = &Attempt{Verdict: v, Claim: c.Claim, Duration: took}
		}
		k.reports = append(k.reports, report{o, v, took})
		k.add(&all, o, goesOn)
		if i == 0 {
			all.behind = slices.Grow(all.behind, len(claims)-1)
		}
	}
	k.toRecorder(all)
}

// add adds an outcome to those of one statement, and either ends or continues its run.
func (k *courier) add(all *outcome, o outcome, goesOn bool) {
	if k.endRun(&o, goesOn); o.claim.next != nil {
		k.next = append(k.next, o.claim.next)
		k.claims.Add(-1)
		k.following.Add(-1)
	}
	if all.claim == nil {
		*all = o
	} else {
		all.behind = append(append(all.behind, o), o.behind...)
	}
}

// report reports the next concluded attempt, at most once.
func (k *courier) report() {
	r := k.reports[k.reported]
	k.reports[k.reported] = report{} // or it would keep the payload in memory
	if k.reported++; k.reported == len(k.reports) {
		k.reports, k.reported = k.reports[:0], 0
	}
	k.sender.report(r.outcome.claim.ctx, r.outcome, r.verdict, r.took)
	k.sender.endAttempt(r.outcome.claim, r.verdict, r.took)
}
