package worker

import (
	"sync"
	"time"
)

// flights tracks the records that this worker's transports are sending right now, and gives up on
// calls that overrun their timeout. A single timer watches all calls, because nearly every call
// returns in time.
type flights struct {
	mu    sync.Mutex
	byID  map[int64]flight
	timer *time.Timer
	next  time.Time // when the timer fires, or zero if it is not set
}

// flight is a transport call in progress. The zero value marks a record as being sent without
// setting a time limit for it.
type flight struct {
	overdue time.Time
	call    interface{ giveUp() } // giveUp runs in a new goroutine once the call is overdue
}

// add registers the records of a call. If a transport is still sending some of them, it registers
// none, and returns those.
func (s *flights) add(claims []*claim, f flight) (running []*claim) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, c := range claims {
		if _, present := s.byID[c.ID]; present {
			running = append(running, c)
		}
	}
	if running != nil {
		return running
	}
	s.watch(f)
	s.byID[claims[0].ID] = f // time the call only once, through its first record
	for _, c := range claims[1:] {
		s.byID[c.ID] = flight{}
	}
	return nil
}

func (s *flights) remove(claims []*claim) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, c := range claims {
		delete(s.byID, c.ID)
	}
}

// watch makes the timer fire when f is overdue, unless it fires earlier. The caller holds mu.
func (s *flights) watch(f flight) {
	if f.call == nil || !s.next.IsZero() && !f.overdue.Before(s.next) {
		return
	}
	if s.timer != nil {
		s.timer.Stop()
	}
	s.next = f.overdue
	s.timer = time.AfterFunc(time.Until(f.overdue), s.giveUpOverdue)
}

// giveUpOverdue gives up on the calls that have overrun their timeout. Their records stay
// registered until the transport returns, so that this worker does not send them a second time in
// parallel.
func (s *flights) giveUpOverdue() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.next = time.Time{}
	for id, f := range s.byID {
		if f.call != nil && time.Until(f.overdue) <= 0 {
			s.byID[id] = flight{}
			go f.call.giveUp()
		} else {
			s.watch(f)
		}
	}
}
