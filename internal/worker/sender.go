package worker

import (
	"context"
	"slices"
	"time"

	"github.com/gorm-outbox/outbox/policy"
)

// sender is a goroutine of a pipeline that calls the transport. It takes a batch from the queue,
// and delivers it and the claims that follow in its runs. Without Topic.Batch, a batch has one
// message.
//
// Code of the application can end the goroutine with runtime.Goexit, or never return. The sender
// therefore has all its state in fields, so that another goroutine can continue where it was.
type sender struct {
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
func (s *sender) run() {
	ended := false // for this goroutine
	defer func() {
		if !ended {
			go s.run()
		}
	}()
	for !ended {
		switch {
		case len(s.reports) > 0:
			s.report()
		case s.attempt != nil:
			a := s.attempt
			s.attempt = nil
			a.call(&ended)
		case len(s.starting) > 0:
			s.begin()
		case len(s.todo) > 0:
			last := len(s.todo) - 1
			s.starting = s.withhold(s.todo[last])
			s.todo = slices.Delete(s.todo, last, last+1)
		case len(s.next) > 0:
			s.todo = s.pool.batching.bundle(s.todo, s.next)
			s.next = nil
		default:
			ended = !s.fetch()
		}
	}
}

// fetch returns the slots of the finished batch and waits for another. It returns false at the end.
func (s *sender) fetch() bool {
	if s.busy {
		s.free(s.tenant)
		s.busy = false
		s.starting = nil // or it would keep the payloads in memory
	}
	if s.source != nil {
		for batch := range s.source {
			if s.hoards(batch[0]) {
				s.release(batch)
				continue
			}
			if t, entered := s.enter(s.ctx, batch); entered {
				s.take(batch, t)
				return true
			}
		}
	}
	s.senders.Done()
	return false
}

// take waits for a slot of the pool, which overlapping sessions share.
func (s *sender) take(batch []*claim, t *tenant) {
	s.pool.slots <- struct{}{}
	s.busy = true
	s.tenant = t
	s.todo = append(s.todo, batch)
}

// withhold releases the claims that may not start, records which messages have expired, and returns
// the others. A repeated call is released as a whole.
func (s *sender) withhold(batch []*claim) []*claim {
	releases := func(c *claim) bool {
		return closed(s.stop) || c.blocked || c.left() < c.settings.Timeout+LeaseMargin
	}
	holds := func(c *claim) bool { return c.wait > 0 || !s.shared.lanes.Allow(c.Claim, c.probes) }
	if batch[0].Call != 0 {
		released := slices.ContainsFunc(batch, releases)
		held := s.holdTogether(batch)
		releases = func(*claim) bool { return released }
		holds = func(*claim) bool { return held }
	}
	var all outcome
	batch = slices.DeleteFunc(batch, func(c *claim) bool {
		switch {
		case releases(c):
			s.add(&all, c.unattempted(policy.StatusPending), true)
		case holds(c):
			s.add(&all, c.heldBack(), true)
		case c.expired():
			s.add(&all, c.unattempted(policy.StatusExpired), true)
		default:
			return false
		}
		return true
	})
	if all.claim != nil {
		s.toRecorder(all)
	}
	return batch
}

// begin starts the instruments and the timeout of an attempt, and calls Before.
func (s *sender) begin() {
	for _, c := range s.starting {
		s.executor.beginAttempt(s.ctx, c)
	}
	first := s.starting[0]
	a := &attempt{sender: s, claims: s.starting, began: time.Now()}
	s.moved.set(a.began)
	if s.tenant != nil {
		s.tenant.moved.set(a.began)
	}
	a.limited = deadline{parent: first.ctx, at: a.began.Add(first.settings.Timeout)}
	s.starting = nil
	s.attempt = a
	if first.before != nil {
		a.decide()
	}
}

// conclude passes outcomes to the recorder, which writes them in one statement. They are reported
// afterwards, so that OnEvent does not delay the write. continues means that their runs may
// continue.
func (s *sender) conclude(claims []*claim, verdicts []Verdict, took time.Duration, continues bool) {
	s.pool.observe(took)
	var all outcome
	for i, c := range claims {
		v := verdicts[i]
		o := s.executor.outcome(v, c)
		if s.shared.cfg.OnEvent != nil && !v.Unattempted {
			o.attempt = &Attempt{Verdict: v, Claim: c.Claim, Duration: took}
		}
		s.reports = append(s.reports, report{o, v, took})
		s.add(&all, o, continues)
		if i == 0 {
			all.behind = slices.Grow(all.behind, len(claims)-1)
		}
	}
	s.toRecorder(all)
}

// add adds an outcome to those of one statement, and either ends or continues its run.
func (s *sender) add(all *outcome, o outcome, continues bool) {
	s.endRun(&o, continues)
	if o.claim.next != nil {
		s.next = append(s.next, o.claim.next)
		s.claims.Add(-1)
		s.following.Add(-1)
	}
	if all.claim == nil {
		*all = o
	} else {
		all.behind = append(append(all.behind, o), o.behind...)
	}
}

// report reports the next concluded attempt, at most once.
func (s *sender) report() {
	r := s.reports[s.reported]
	s.reports[s.reported] = report{} // or it would keep the payload in memory
	s.reported++
	if s.reported == len(s.reports) {
		s.reports = s.reports[:0]
		s.reported = 0
	}
	s.executor.report(r.outcome.claim.ctx, r.outcome, r.verdict, r.took)
	s.executor.endAttempt(r.outcome.claim, r.verdict, r.took)
}
