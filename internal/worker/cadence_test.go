package worker

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gorm-outbox/outbox/policy"
	"github.com/stretchr/testify/require"
)

func TestCadence(t *testing.T) {
	now := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	soon := now.Add(ms)
	idle := newCadence(time.Second, 0)
	woken := idle.woken(now)
	found := woken.found(soon)
	late := found.elapsed(20 * ms)
	foundWith := func(interval, batchWait time.Duration) cadence {
		return newCadence(interval, batchWait).woken(now).found(soon)
	}
	for name, c := range map[string]struct {
		got     cadence
		pause   time.Duration
		polling polling
	}{
		"idle":              {idle.elapsed(time.Second), time.Second, pollRarely},
		"woken":             {woken, firstPause, pollRarely},
		"not yet committed": {woken.elapsed(firstPause), 2 * firstPause, pollForKeys},
		"found":             {found, 20 * ms, pollRarely},
		"rounds go on":      {late, 40 * ms, pollFirst},
		"found earlier":     {woken.found(now.Add(-ms)), firstPause, pollRarely},
		"found late":        {woken.freed(80 * ms).found(soon), 80 * ms, pollRarely},
		"two wake-ups":      {woken.woken(soon).found(soon), firstPause, pollRarely},
		"paced":             {woken.wokenPaced(soon, 2*ms).found(soon), 4 * ms, pollForKeys},
		"busy":              {idle.wokenPaced(now, 50*ms), 60 * ms, pollForKeys},
		"tokens are back":   {late.elapsed(5 * ms), 10 * ms, pollForKeys},
		"a key is free":     {late.freed(40 * ms), 40 * ms, pollForKeys},
		"a retry":           {late.returned(), firstPause, pollFirst},
		"a retry is found":  {found.returned().found(soon), firstPause, pollRarely},
		"nothing skipped":   {idle.returned(), time.Second, pollRarely},
		"a short interval":  {foundWith(8*ms, 0), 2 * ms, pollRarely},
		"quick batches":     {foundWith(time.Second, ms), 24 * ms, pollRarely},
		"patient batches":   {foundWith(time.Second, time.Second), 60 * ms, pollRarely},
	} {
		require.Equal(t, c.pause, c.got.pause, name)
		require.Equal(t, c.polling, c.got.pollingFor(false, false, 0), name)
		require.Equal(t, pollFirst, c.got.pollingFor(true, false, 0), "%s, with keys", name)
		require.NotEqual(t, pollFirst, c.got.pollingFor(true, true, 0), "%s, fair", name)
		require.NotEqual(t, pollFirst, c.got.pollingFor(true, false, 1000), "%s, a backlog", name)
	}
	require.True(t, woken.mayBeAwaited(now.Add(-ms)))
	require.False(t, woken.mayBeAwaited(now.Add(-time.Second)))
	require.False(t, found.mayBeAwaited(now))
}

// statements returns the number of claims of both sources, and that of polls.
func (o *office) statements() (claims, polls int) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return len(o.claims) + len(o.ordered), o.asked
}

func TestASingleMessageTakesOneClaimAndFewPolls(t *testing.T) {
	for _, key := range []string{"", "a"} {
		synctest.Test(t, func(t *testing.T) {
			o := openOffice(t, 1, key, func(cfg *Config) {
				cfg.Send = sendFor(100 * ms)
				delete(cfg.Topics, "mail")
			})
			claimed, polled := o.statements()
			o.enqueue(ms/10, letter{topic: "orders"})
			o.sendsWithin(t, time.Second, 1)
			claims, polls := o.statements()
			require.Equal(t, 1, claims-claimed, "key %q", key)
			require.LessOrEqual(t, polls-polled, 7, "key %q", key)
		})
	}
}

func TestOtherPoolsPauseWhenOneHasFoundTheMessage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := openOffice(t, 1, "", nil)
		o.enqueue(ms/10, letter{topic: "orders"})
		o.sendsWithin(t, ms, 1)
		claimed, polled := o.statements()
		elapse(15 * ms)
		claims, polls := o.statements()
		require.Equal(t, claimed+polled, claims+polls)
	})
}

func TestAProcessIsNotWokenByItsOwnAnnouncement(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		listening := make(chan func(), 1)
		o := openOffice(t, 1, "", func(cfg *Config) {
			cfg.Listen = func(ctx context.Context, heard func()) error {
				listening <- heard
				<-ctx.Done()
				return nil
			}
		})
		heard := <-listening
		o.enqueue(ms/10, letter{topic: "orders"})
		o.sendsWithin(t, ms, 1)
		claimed, polled := o.statements()
		heard()
		elapse(2 * ms)
		claims, polls := o.statements()
		require.Equal(t, claimed+polled, claims+polls)

		o.insert(time.Now(), letter{topic: "orders"})
		heard() // a second one is from another process
		o.sendsWithin(t, ms, 2)

		elapse(time.Minute)
		o.enqueue(ms/10, letter{topic: "orders"})
		o.sendsWithin(t, 12*ms, 3)
		o.insert(time.Now(), letter{topic: "orders"})
		heard() // and so is a late one
		o.sendsWithin(t, ms, 4)
	})
}

// Each poll would read the index entries of all records that have been sent.
func TestABacklogWithKeysIsClaimedWithoutPolls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeStore()
		f.latency = ms
		f.walking.Store(int64(10 * ms))
		for key := range 3000 {
			f.addOrdered(fmt.Sprint(key), 1)
		}
		cfg := testConfig()
		cfg.PollInterval = time.Hour
		cfg.Settings.BatchSize = 150
		w := runWorker(t, cfg, f)
		for range 100 { // while another goroutine claims
			elapse(2 * ms)
			w.Wake()
		}
		require.Greater(t, f.count(policy.StatusSent), 1500)
		require.Less(t, f.questions(), 5)
	})
}
