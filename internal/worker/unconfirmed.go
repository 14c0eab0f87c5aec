package worker

import (
	"sync"
	"time"

	"github.com/gorm-outbox/outbox/internal/store"
)

// unconfirmed is a claim whose result has not arrived. The database may still have committed it, or
// may do so later.
type unconfirmed struct {
	store.ClaimRequest
	ordered bool          // made by ClaimOrdered
	leased  time.Time     // end of its leases, if it has any
	next    time.Time     // time of the next try to take it back
	wait    time.Duration // after that try
}

// maxUnconfirmed limits the list of unconfirmed claims. It keeps the first ones of an outage,
// because the later ones have probably not reached the database.
const maxUnconfirmed = 10

// takeBackWait is the time between the first two tries to take a claim back. It doubles.
const takeBackWait = time.Second

// unconfirmedClaims are the unconfirmed claims of a pool.
type unconfirmedClaims struct {
	mu  sync.Mutex
	all []unconfirmed
}

// add adds a claim, unless its leases end before the next try.
func (u *unconfirmedClaims) add(c unconfirmed) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if len(u.all) < maxUnconfirmed && c.next.Before(c.leased) {
		u.all = append(u.all, c)
	}
}

// due removes a claim that may be taken back now, and returns it.
func (u *unconfirmedClaims) due() (c unconfirmed, found bool) {
	u.mu.Lock()
	defer u.mu.Unlock()
	now := time.Now()
	for i, c := range u.all {
		if !c.next.After(now) {
			u.all = append(u.all[:i], u.all[i+1:]...)
			return c, true
		}
	}
	return unconfirmed{}, false
}
