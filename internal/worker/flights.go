package worker

import (
	"sync"
	"time"
)

// flights tracks the records that transports of this process are delivering. One timer watches all
// of them, because nearly every call returns in time.
type flights struct {
	mu    sync.Mutex
	byID  map[int64]flight
	timer *time.Timer
	next  time.Time // when the timer fires; zero: it is not set
}

// flight is a call of a transport. The zero value is not watched.
type flight struct {
	overdue time.Time
	call    interface{ giveUp() } // called once it is overdue, in a goroutine of its own
}

// add adds the records of a call. If some are in flight already, it adds none and returns these.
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
	s.byID[claims[0].ID] = f // only the first record of a call is watched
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

// giveUpOverdue gives up the calls that are overdue. Their records stay in flight.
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
