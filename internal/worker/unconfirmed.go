package worker

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/gorm-outbox/outbox/internal/sleep"
	"github.com/gorm-outbox/outbox/internal/store"
)

// unconfirmed is a claim statement whose response has not arrived. The database may have committed
// it anyway, or may do so later, which leaves records leased that nobody sends.
type unconfirmed struct {
	store.ClaimRequest
	ordered bool          // the statement was ClaimOrdered
	leased  time.Time     // when the statement's leases end, if it took any
	next    time.Time     // when to try next to release its records
	wait    time.Duration // how long to wait if the next try to release its records finds none
}

// maxUnconfirmed limits how many failed claim statements a pool remembers. It keeps the first ones
// of an outage, because the later ones have probably not reached the database. A statement for
// which a search has already found no leases can be replaced by a new one.
const maxUnconfirmed = 10

// takeBackWait is the time between two tries to release the records of a failed claim statement. It
// doubles after each try that finds no record.
const takeBackWait = time.Second

// cancelWait is how long the driver's cancellation of a statement may take to reach the server. If
// the statement's commit is waiting for a standby, its leases become visible only after the
// cancellation, so the worker waits this long before it looks for them.
const cancelWait = 100 * time.Millisecond

// unconfirmedClaims lists a pool's claim statements that failed but may have leased records.
type unconfirmedClaims struct {
	mu  sync.Mutex
	all []unconfirmed
}

// add remembers a failed claim statement, unless its leases will have expired anyway by the next
// try to release them.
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

// due removes and returns a failed claim statement for which it is time to try to release the
// records.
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

// abandon remembers a claim statement that has failed, and tries to release its records before the
// next claim. Otherwise, on a database whose commits succeed only after the timeout, every claim
// would use up an attempt of its records without sending them.
func (c *claimer) abandon(ctx context.Context, u unconfirmed, timedOut bool) {
	u.next, u.wait = time.Now(), takeBackWait
	c.pool.unconfirmed.add(u)
	if timedOut {
		c.pool.tooSlow(u.Limit)
		sleep.For(ctx, cancelWait)
	}
	c.takeBackBriefly(ctx)
}

// takeBackBriefly calls takeBack with a short timeout, for use just after a statement has failed.
// The database may be hanging, so it gives up soon, and well before the deadline of ctx. If the
// release is only waiting for a standby, it commits despite the timeout.
func (c *claimer) takeBackBriefly(ctx context.Context) {
	within := statementTimeout(c.shared.settings.Load().Lease) / 5
	if deadline, ok := ctx.Deadline(); ok {
		within = min(within, time.Until(deadline)/2)
	}
	c.takeBack(ctx, within)
}

// takeBack releases the records that failed claim statements have leased, so that they neither wait
// for their leases to expire nor lose an attempt. It reports whether there were any. within is the
// timeout for each release.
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
			if err == nil { // back off only after an empty result, to retry soon after an outage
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
