// Package mix looks for faults where features meet. A seed draws a configuration and a disturbance,
// and the same messages are delivered twice in virtual time: without the disturbance, and with it.
package mix

import (
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

// seedsInAll is how many seeds, from zero, also run without -short.
const seedsInAll = 36

// shortSeeds have one of each disturbance, and need only PostgreSQL and SQLite. At commit 4f0f208,
// 24 and 25 find a topic that refusals hold, 26 a batch that fails with its poison message, and 90 a
// paused tenant that hides the ordering keys of others.
var shortSeeds = []uint64{24, 25, 26, 3, 16, 5, 90, 7, 44, 57, 10, 11}

// seeds returns the seeds to run. MIX_SEEDS selects one, as in "17", or a range, as in "0-499".
func seeds(t *testing.T) (selected []uint64) {
	text := os.Getenv("MIX_SEEDS")
	switch {
	case text == "" && testing.Short():
		return shortSeeds
	case text == "":
		text, selected = fmt.Sprint("0-", seedsInAll-1), slices.Clone(shortSeeds)
	}
	from, to, isRange := strings.Cut(text, "-")
	if !isRange {
		to = from
	}
	first, fromErr := strconv.ParseUint(from, 10, 63)
	last, toErr := strconv.ParseUint(to, 10, 63)
	require.True(t, fromErr == nil && toErr == nil && first <= last, "MIX_SEEDS is %q, must be like 17 or 0-499", text)
	for seed := first; seed <= last; seed++ {
		selected = append(selected, seed)
	}
	slices.Sort(selected)
	return slices.Compact(selected)
}

// tracing logs every statement and call with its virtual time.
var tracing = os.Getenv("MIX_TRACE") != ""

func trace(t *testing.T, format string, args ...any) {
	if tracing {
		fmt.Fprintln(t.Output(), time.Now().UTC().Format("04:05.000"), fmt.Sprintf(format, args...))
	}
}

// A short seed on another engine would be skipped.
func TestShortSeedsCoverEveryDisturbance(t *testing.T) {
	covered := map[string]bool{}
	for _, seed := range shortSeeds {
		c := draw(seed)
		require.Contains(t, []string{"postgres", "sqlite"}, c.Engine, "seed %d", seed)
		covered[c.Disturbance] = true
	}
	require.Len(t, covered, len(disturbances))
}

func TestMix(t *testing.T) {
	for _, seed := range seeds(t) {
		c := draw(seed)
		t.Run(fmt.Sprint(seed, " ", c.Disturbance), func(t *testing.T) {
			t.Parallel()
			t.Cleanup(func() {
				if t.Failed() {
					t.Logf("repeat with: MIX_SEEDS=%d go test ./tests/mix\n%v", seed, c)
				}
			})
			dsn := engines[c.Engine].create(t)
			synctest.Test(t, func(t *testing.T) {
				db := openDatabase(t, c, dsn)
				var normal baseline
				withRun(t, c, db, func(r *run) { normal = r.undisturbed() })
				require.False(t, t.Failed(), "that was without the disturbance")
				withRun(t, c, db, func(r *run) { r.disturbed(normal) })
			})
		})
	}
}

// baseline is how long delivery takes without the disturbance.
type baseline struct {
	delays map[string]time.Duration // from due to accepted, by the name of the message
	drain  time.Duration            // of the backlog by itself
}

// slack is how much later than its baseline a message may be for no particular reason: it can miss a
// poll, wait behind what was claimed ahead, and be passed by claims that start at a floor.
func (c config) slack() time.Duration {
	slack := poll + 3*time.Second + 2*c.CallTime
	if c.SlowTable {
		slack += 20 * slowLatency
	}
	return slack + c.idle()
}

// idle returns for how long at a time no processor works.
func (c config) idle() time.Duration {
	if c.Scheduler {
		return interval
	}
	return 0
}

// patience limits the run without the disturbance, so that a stall does not become the baseline.
const patience = 40 * time.Second

// undisturbed delivers the regular messages, and then a backlog with which nothing is wrong.
func (r *run) undisturbed() baseline {
	r.traffic(nil, nil)
	if m := r.await(patience, (*message).done); m != nil {
		r.fail(m, "stall: not delivered within %v, without any disturbance", patience)
	}
	flood(r)
	if m := r.await(patience, (*message).done); m != nil {
		r.fail(m, "stall: the backlog does not drain within %v, without any disturbance", patience)
	}
	r.checkTable()
	b := baseline{delays: map[string]time.Duration{}}
	for _, m := range r.all {
		if m.copies > 0 {
			b.delays[m.name] = m.accepted.Sub(m.due)
		}
		if m.backlog {
			b.drain = max(b.drain, b.delays[m.name])
		}
	}
	return b
}

// disturbed delivers the regular messages during the disturbance, and then removes it.
func (r *run) disturbed(normal baseline) {
	d := r.disturbance()
	r.traffic(d.begin, d.during)

	// Isolation. The loop ends early if a message is late.
	var late *message
	r.await(time.Hour, func(m *message) bool {
		if late == nil && !r.affected(m) && r.waited(m) > r.allowance(m, normal) {
			late = m
		}
		return late != nil || m.done() || r.affected(m)
	})
	if late != nil {
		r.mu.Lock()
		waited, allowed, failures := r.waited(late), r.allowance(late, normal), late.failed
		r.mu.Unlock()
		r.fail(late, "isolation: waited %v with %d failed attempts; allowed are %v, and %v is normal",
			waited, failures, allowed, normal.delays[late.name])
	}

	// Recovery.
	r.repair()
	time.Sleep(r.halving() + r.CallTime + r.slack()/2) // until the last failures are recorded
	if r.DeadLetter {
		r.checkDeaths() // before a redrive revives the records
	}
	if d.remove != nil {
		d.remove(r)
	}
	allowed := normal.drain*3/2 + d.lag + r.slack()
	if r.SlowTable { // claims then start at the present, and look at the past only every few seconds
		allowed += 5 * time.Second
	}
	if m := r.await(allowed, (*message).done); m != nil {
		r.fail(m, "recovery: not delivered %v after the end of the disturbance; the backlog normally takes %v",
			allowed, normal.drain)
	}
	r.checkTable()
}

// affected reports whether a message may wait until the disturbance is removed.
func (r *run) affected(m *message) bool {
	own := func(m *message) bool { return m.bad || m.orphaned || m.undivided }
	return own(m) || slices.ContainsFunc(m.earlier, own)
}

// waited returns for how long a message has been due without being delivered.
func (r *run) waited(m *message) time.Duration {
	switch {
	case m.copies > 0:
		return m.accepted.Sub(m.due)
	case m.done():
		return 0
	}
	return time.Since(m.due)
}

// maxRetries is how many attempts a good message may lose because it shares calls with bad ones.
const maxRetries = 8

// allowance returns how long a message may wait that the disturbance does not affect.
func (r *run) allowance(m *message, normal baseline) time.Duration {
	d := r.disturbance()
	allowed := normal.delays[m.name] + r.slack()
	sharesSenders := m.Topic == topic || r.Scheduler
	if m.backlog || sharesSenders && d.queues != nil && d.queues(r.config) {
		allowed += normal.drain + r.halving()
	}
	if r.Breaker && m.Topic == topic {
		allowed += time.Duration(d.outage) * (cooldown + poll + r.idle())
	}
	retries := min(m.failed, maxRetries)
	for _, e := range m.earlier {
		retries += min(e.failed, maxRetries)
	}
	return allowed + time.Duration(retries)*(backoff+poll+r.idle()+r.CallTime)
}

// checkTable checks that every record ends, and as the provider saw it.
func (r *run) checkTable() {
	var open *message
	for deadline := time.Now().Add(patience); ; time.Sleep(poll) {
		if r.mark(func(m *message) { open = m }, "status IN ('pending', 'processing')") == 0 {
			break
		}
		if time.Now().After(deadline) {
			r.fail(open, "stall: the record has not ended %v after all messages were delivered", patience)
		}
	}
	r.mark(func(m *message) {
		if m.copies == 0 {
			r.problem("loss: %v is recorded as sent, but has not arrived", m)
		}
	}, "status = 'sent'")
	r.mark(func(m *message) {
		if !m.withdrawn && !(r.AtMostOnce && (m.unknown > 0 || m.orphaned)) {
			r.problem("loss: %v is dead", m)
		}
	}, "status IN ('rejected', 'failed')")
	if r.Route {
		r.checkCopies()
	}
	if r.DeadLetter {
		r.checkDeaths()
	}
}
