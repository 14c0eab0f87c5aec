package rig

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

// Patience is how long a test waits for what must happen, and Tick is how often it looks. A passing
// test never waits for all of Patience.
const (
	Patience = 45 * time.Second
	Tick     = 10 * time.Millisecond
)

// Await waits until a condition holds. It calls holds on the test's own goroutine, so that holds
// may use require.
func Await(t testing.TB, what string, holds func() bool) {
	t.Helper()
	deadline := time.NewTimer(Patience)
	defer deadline.Stop()
	tick := time.NewTicker(Tick)
	defer tick.Stop()
	for !holds() {
		select {
		case <-tick.C:
		case <-deadline.C:
			require.FailNow(t, "did not happen in time: "+what)
		}
	}
}

// Wait returns the next value of a channel.
func Wait[T any](t testing.TB, what string, values <-chan T) T {
	t.Helper()
	deadline := time.NewTimer(Patience)
	defer deadline.Stop()
	select {
	case v := <-values:
		return v
	case <-deadline.C:
		require.FailNow(t, "did not happen in time: "+what)
		panic("unreachable")
	}
}

// Pass lets time pass where the time itself is the case: a handler's work, an outage, a period in
// which nothing may happen.
//
// It avoids time.After: in a synctest bubble, concurrent receives from timers of zero duration crash
// the race detector (go.dev/issue/78156).
func Pass(d time.Duration) { time.Sleep(d) }

// WaitsForLock waits until a session of the database waits for a lock.
func WaitsForLock(t testing.TB, db *gorm.DB) {
	t.Helper()
	Await(t, "a session waits for a lock", func() bool {
		var waiting int
		err := fresh(db).Raw(`SELECT count(*) FROM pg_stat_activity
			WHERE datname = current_database() AND wait_event_type = 'Lock'`).Row().Scan(&waiting)
		return err == nil && waiting > 0
	})
}

// AwaitZero waits until a count of remaining work is zero. It fails only if the count stops falling,
// so large jobs may take as long as the machine needs.
func AwaitZero(t testing.TB, what string, remaining func() int) {
	t.Helper()
	for left := remaining(); left > 0; left = remaining() {
		Await(t, "progress of "+what, func() bool { return remaining() < left })
	}
}
