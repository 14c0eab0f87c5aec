package worker

import (
	"context"
	"time"

	"github.com/gorm-outbox/outbox/internal/store"
)

// batchSender is a sender for several attempts at once.
type batchSender struct{ *sender }

// attemptBatch makes one call for claims that may start, and passes their outcomes to the recorder
// together. It returns within the timeout plus returnGrace, however the transport behaves.
func (l *pipeline) attemptBatch(ctx context.Context, claims []*claim) {
	attempts := make([]*attempt, len(claims))
	block := make([]attempt, len(claims))
	each(len(claims), func(i int) {
		c := claims[i]
		block[i] = attempt{ctx: ctx, sender: l.sender, pipeline: l, claim: c}
		attempts[i] = &block[i]
		attempts[i].ctx = l.sender.beginAttempt(ctx, c)
	})
	began := time.Now()
	timeout := claims[0].settings.Timeout
	ctx, cancel := context.WithTimeout(attempts[0].ctx, timeout)
	defer cancel()
	attempts = l.decideBatch(attempts, timeout/2)
	if len(attempts) == 0 {
		return
	}
	answered := make(chan []Verdict, 1)
	s := &batchSender{l.sender}
	go s.call(ctx, attempts, answered)
	late := time.NewTimer(time.Until(began.Add(timeout + returnGrace)))
	defer late.Stop()
	var verdicts []Verdict
	select {
	case verdicts = <-answered:
	case <-late.C: // the transport ignores its context
		verdicts = s.judgeAll(attempts, errTimeout)
	}
	l.concludeBatch(attempts, verdicts, time.Since(began))
}

// each calls f for the numbers below n, one after another. Functions of the application that f
// calls can end a goroutine. Another one then goes on with the next number.
func each(n int, f func(i int)) {
	done := make(chan struct{})
	next := 0
	var run func()
	run = func() {
		defer func() {
			if next < n {
				go run()
			} else {
				close(done)
			}
		}()
		for next < n {
			next++
			f(next - 1)
		}
	}
	go run()
	<-done
}

// decideBatch calls Before for all attempts at the same time, and returns those that are sent. It
// waits no longer than most, so that there is time for the call. It leaves out messages that an
// earlier attempt is still sending.
func (l *pipeline) decideBatch(attempts []*attempt, most time.Duration) (sent []*attempt) {
	s := l.sender
	settled := map[*attempt]Verdict{}
	if attempts[0].claim.before != nil {
		settled = (&batchSender{s}).decideAll(attempts, most)
	}
	for _, a := range attempts {
		if _, ended := settled[a]; ended {
			continue
		}
		if s.inFlight.add(a.claim.ID, flight{}) {
			sent = append(sent, a)
		} else {
			settled[a] = s.judge(a.claim, "", errInFlight)
		}
	}
	if len(settled) > 0 {
		each(len(attempts), func(i int) {
			if v, ended := settled[attempts[i]]; ended {
				l.conclude(attempts[i].ctx, attempts[i].claim, v, 0, true)
			}
		})
	}
	return sent
}

// decideAll returns the verdicts on the messages that Before does not send, or not in time.
func (s *batchSender) decideAll(attempts []*attempt, most time.Duration) map[*attempt]Verdict {
	type decision struct {
		of    *attempt
		v     Verdict
		sends bool
	}
	settled := make(map[*attempt]Verdict, len(attempts))
	decisions := make(chan decision, len(attempts))
	for _, a := range attempts {
		settled[a] = s.judgeUnsent(a.claim, errUndecided)
		go func() {
			d := decision{of: a}
			var stopped error = errGoexit
			defer func() {
				if value := recover(); value != nil {
					stopped = panicked(value)
					s.logPanic(a.ctx, a.claim, true, value)
				}
				if stopped != nil {
					d = decision{of: a, v: a.stoppedBy(stopped)}
				}
				decisions <- d
			}()
			own, cancel := context.WithTimeout(a.ctx, most)
			defer cancel()
			d.v, d.sends = a.decide(own)
			stopped = nil
		}()
	}
	late := time.NewTimer(most)
	defer late.Stop()
	for range attempts {
		select {
		case d := <-decisions:
			settled[d.of] = d.v
			if d.sends {
				delete(settled, d.of)
			}
		case <-late.C:
			return settled
		}
	}
	return settled
}

// call calls the transport, and passes the verdicts on. If the transport panics or ends its
// goroutine, that is the result of every message.
func (s *batchSender) call(ctx context.Context, attempts []*attempt, answered chan<- []Verdict) {
	var verdicts []Verdict
	var stopped error = errGoexit
	defer func() {
		if value := recover(); value != nil {
			stopped = panicked(value)
			s.logPanic(attempts[0].ctx, attempts[0].claim, false, value)
		}
		if stopped != nil {
			verdicts = s.judgeAll(attempts, stopped)
		}
		for _, a := range attempts {
			s.inFlight.remove(a.claim.ID)
		}
		answered <- verdicts
	}()
	claims := make([]*store.Claim, len(attempts))
	for i, a := range attempts {
		claims[i] = a.claim.Claim
	}
	results := s.shared.cfg.SendBatch(ctx, claims)
	verdicts = make([]Verdict, len(attempts))
	for i, a := range attempts {
		verdicts[i] = s.verdict(ctx, a.claim, results[i].ExternalID, results[i].Err)
	}
	retryTogether(results, verdicts)
	stopped = nil
}

// judgeAll returns the verdicts on messages whose transport has not returned. err is our own.
func (s *batchSender) judgeAll(attempts []*attempt, err error) []Verdict {
	verdicts := make([]Verdict, len(attempts))
	for i, a := range attempts {
		verdicts[i] = s.judge(a.claim, "", err)
	}
	alignDelays(verdicts)
	return verdicts
}

// concludeBatch is conclude for the messages of one call. The recorder writes their outcomes in one
// statement.
func (l *pipeline) concludeBatch(attempts []*attempt, verdicts []Verdict, took time.Duration) {
	l.pool.observe(took)
	outcomes := make([]outcome, len(attempts))
	for i, a := range attempts {
		outcomes[i] = l.outcome(a.claim, verdicts[i], took)
		l.endRun(&outcomes[i], true)
	}
	all := outcomes[0]
	all.behind = outcomes[1:]
	for i := range outcomes {
		all.behind = append(all.behind, outcomes[i].behind...)
	}
	l.toRecorder(all)
	each(len(attempts), func(i int) {
		a := attempts[i]
		l.sender.report(a.ctx, outcomes[i], verdicts[i], took)
		l.sender.endAttempt(a.claim, verdicts[i], took)
	})
}
