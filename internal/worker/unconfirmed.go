package worker

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/gorm-outbox/outbox/internal/sleep"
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
// because the later ones have probably not reached the database. A claim that was looked for in
// vain makes room for a new one.
const maxUnconfirmed = 10

// takeBackWait is the time between two tries to take a claim back. It doubles after each try that
// finds no record.
const takeBackWait = time.Second

// cancelWait is how long the driver's cancellation of a statement may take to reach the server. A
// commit that waits for a standby becomes visible only then.
const cancelWait = 100 * time.Millisecond

// unconfirmedClaims are the unconfirmed claims of a pool.
type unconfirmedClaims struct {
	mu  sync.Mutex
	all []unconfirmed
}

// add adds a claim, unless its leases end before the next try.
func (u *unconfirmedClaims) add(c unconfirmed) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if !c.next.Before(c.leased) {
		return
	}
	missedMoreOften := func(other unconfirmed) bool { return other.wait > c.wait }
	if len(u.all) < maxUnconfirmed {
		u.all = append(u.all, c)
	} else if i := slices.IndexFunc(u.all, missedMoreOften); i >= 0 {
		u.all[i] = c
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

// abandon notes a claim that has failed, and tries to take it back before the next one. If commits
// succeed only after their timeout, every claim would otherwise use up an attempt of its records.
func (c *claimer) abandon(ctx context.Context, u unconfirmed, timedOut bool) {
	u.next, u.wait = time.Now(), takeBackWait
	c.pool.unconfirmed.add(u)
	if timedOut {
		c.pool.tooSlow(u.Limit)
		sleep.For(ctx, cancelWait)
	}
	c.takeBackBriefly(ctx)
}

// takeBackBriefly is takeBack after a failure. The database may hang, so it gives up soon, and
// well before a job's deadline. A write that waits for a standby commits even so.
func (c *claimer) takeBackBriefly(ctx context.Context) {
	within := statementTimeout(c.shared.settings.Load().Lease) / 5
	if deadline, ok := ctx.Deadline(); ok {
		within = min(within, time.Until(deadline)/2)
	}
	c.takeBack(ctx, within)
}

// takeBack releases the records that unconfirmed claims have leased, so that they neither wait for
// their leases to expire nor lose an attempt. It reports whether there were any. within limits the
// time for each claim.
func (c *claimer) takeBack(ctx context.Context, within time.Duration) (found bool) {
	for ctx.Err() == nil {
		u, due := c.pool.unconfirmed.due()
		if !due {
			break
		}
		statement, cancel := context.WithTimeout(context.WithoutCancel(ctx), within)
		released, err := c.shared.store.TakeBack(statement, u.ClaimRequest, u.ordered)
		cancel()
		c.shared.outage.done("take back", err)
		found = found || released > 0
		if released == 0 {
			u.next = time.Now().Add(u.wait)
			if err == nil { // an outage must not put off the try that follows it
				u.wait *= 2
			}
			c.pool.unconfirmed.add(u)
		}
		if err != nil {
			break
		}
	}
	return found
}
