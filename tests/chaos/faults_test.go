package chaos

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/tests/internal/chaos"
	"github.com/gorm-outbox/outbox/tests/internal/proxy"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
)

// breakThings injects each fault of the schedule at its time, and waits until all of them are over.
func (c *chaosRun) breakThings(ctx context.Context, faults []chaos.Fault) {
	var work sync.WaitGroup
	for _, f := range faults {
		c.until(ctx, f.At)
		work.Go(func() {
			if c.inject(f) {
				c.note(func() { c.injected[f.Kind]++ })
			}
		})
	}
	work.Wait()
}

// inject runs one fault from its beginning to its end. It returns false if there was nothing to
// break.
func (c *chaosRun) inject(f chaos.Fault) bool {
	if f.Kind == chaos.Crash || f.Kind == chaos.LoseCommit || f.Worker == chaos.Everybody {
		return c.injectEverywhere(f)
	}
	s := c.slots[f.Worker]
	began := time.Now()
	switch f.Kind {
	case chaos.Kill:
		s.kill()
		return true
	case chaos.Deploy:
		s.replace()
		return true
	case chaos.Stop:
		s.stopFor(f.For)
		return true
	case chaos.Vanish:
		return s.vanish(fmt.Sprintf("w%d.", f.Worker), catchWithin, func() {})
	case chaos.LoseClaim:
		return c.lose(s.proxy, f, fmt.Sprintf("w%d.", f.Worker))
	case chaos.LoseRecord:
		return c.lose(s.proxy, f, "record_id|width_bucket")
	case chaos.Terminate:
		defer c.outage(f.Worker, began)
		return c.terminateSessions(fmt.Sprintf("w%d.%%", f.Worker))
	case chaos.Cut:
		s.proxy.Cut()
	case chaos.Strand:
		s.proxy.Strand()
		rig.Pass(chaosLease / 3) // how long the worker waits before it gives a connection up
	case chaos.Flap:
		s.proxy.Delay(2 * time.Millisecond)
		for time.Since(began) < f.For {
			s.proxy.Cut()
			rig.Pass(f.For / 6)
		}
		s.proxy.Delay(0)
	case chaos.Delay:
		s.proxy.Delay(time.Duration(20+f.For.Milliseconds()%80) * time.Millisecond)
		rig.Pass(f.For)
		s.proxy.Delay(0)
	case chaos.Refuse, chaos.Outage:
		s.proxy.Refuse(true)
		s.proxy.Cut()
		rig.Pass(f.For)
		s.proxy.Refuse(false)
	}
	c.outage(f.Worker, began)
	return true
}

// injectEverywhere is a fault that concerns all workers, or the producers.
func (c *chaosRun) injectEverywhere(f chaos.Fault) bool {
	if f.Kind == chaos.LoseCommit {
		return c.lose(c.door, f, "commit")
	}
	if f.Kind == chaos.Pause {
		lane := outbox.Lane{Topic: chaos.Orders}
		return outbox.Pause(c.DB, lane, outbox.PauseOptions{For: f.For}) == nil // the server may be down
	}
	defer c.outage(chaos.Everybody, time.Now())
	if f.Kind == chaos.Terminate {
		return c.terminateSessions("%")
	}
	c.own.Crash()
	rig.Pass(f.For)
	if err := c.own.Restart(); err != nil {
		c.problem(err)
	}
	return true
}

// lose drops the replies to the next request that has the text in it and to all after it, and then
// cuts the connections.
func (c *chaosRun) lose(p *proxy.Proxy, f chaos.Fault, text string) bool {
	hit := catch(p, text, func() { p.SwallowReplies(true) })(catchWithin)
	began := time.Now()
	if hit {
		rig.Pass(f.For)
	}
	p.SwallowReplies(false)
	p.Cut()
	if p != c.door {
		c.outage(f.Worker, began)
	}
	return hit
}

// catchWithin is how long a fault waits for the request that it is to hit.
const catchWithin = 4 * time.Second

// catch calls act just before the next request that has the text in it reaches the server. A |
// separates alternatives. The function that it returns waits for that, and reports whether it
// happened in time.
func catch(p *proxy.Proxy, text string, act func()) (wait func(patience time.Duration) bool) {
	var once sync.Once
	fired := make(chan struct{})
	p.OnClient(func(chunk []byte) {
		has := func(text string) bool { return bytes.Contains(bytes.ToLower(chunk), []byte(text)) }
		if slices.ContainsFunc(strings.Split(text, "|"), has) {
			once.Do(func() {
				act()
				close(fired)
			})
		}
	})
	return func(patience time.Duration) bool {
		select {
		case <-fired:
		case <-time.After(patience):
			once.Do(func() {}) // so that it does not come later
		}
		p.OnClient(nil)
		select {
		case <-fired:
			return true
		default:
			return false
		}
	}
}

// terminateSessions ends the backends of the applications that are like the pattern.
func (c *chaosRun) terminateSessions(like string) bool {
	var ended int
	err := c.DB.Raw(`SELECT count(pg_terminate_backend(pid)) FROM pg_stat_activity
		WHERE application_name LIKE ? AND datname = current_database() AND pid <> pg_backend_pid()`, like).Scan(&ended).Error
	return err == nil && ended > 0 // the server may be down
}

// replace asks the worker of the slot to end, and starts another in its place.
func (s *chaosSlot) replace() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.end()
	s.start()
}

// kill ends the worker of the slot at once, and starts another in its place.
func (s *chaosSlot) kill() {
	s.mu.Lock()
	defer s.mu.Unlock()
	life := s.lives[len(s.lives)-1]
	life.Killed = time.Now()
	if err := life.cmd.Process.Kill(); err != nil {
		s.run.problem(fmt.Errorf("%s ended before it was killed: %w", life.Worker, err))
	}
	<-life.over
	life.Dead = time.Now()
	s.start()
}

// vanish ends the worker of the slot when its next request with the text in it is on its way. The
// server hears nothing of that. It returns false if there was no such request after cause.
func (s *chaosSlot) vanish(text string, patience time.Duration, cause func()) bool {
	caught := catch(s.proxy, text, s.proxy.Strand)
	cause()
	if !caught(patience) {
		return false
	}
	s.kill()
	return true
}

// stopFor stops the worker process for longer than its leases, and then lets it go on.
func (s *chaosSlot) stopFor(d time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	life := s.lives[len(s.lives)-1]
	from := time.Now()
	s.signal(life, syscall.SIGSTOP)
	rig.Pass(d)
	s.signal(life, syscall.SIGCONT)
	life.Stopped = append(life.Stopped, chaos.Span{Worker: life.Worker, From: from, To: time.Now()})
}

func (s *chaosSlot) signal(life *chaosLife, signal syscall.Signal) {
	if err := life.cmd.Process.Signal(signal); err != nil {
		s.run.problem(fmt.Errorf("%v to %s: %w", signal, life.Worker, err))
	}
}
