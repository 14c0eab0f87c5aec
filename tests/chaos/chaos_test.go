package chaos

import (
	"context"
	"fmt"
	"os"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox/tests/internal/chaos"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
)

const (
	chaosProducers = 3
	chaosPace      = 125 // messages a second
)

// TestChaos has worker processes, producers and a database go through faults that really happen,
// and then holds every message's history against what the outbox promises. A run is made of its
// seed: CHAOS_SEED repeats one. It is as long as CHAOS_MESSAGES makes it, and is done CHAOS_ROUNDS
// times and for CHAOS_FOR at least, each time with the next seed and the next chaos.Trial, until one
// fails. By default it runs the seeds 1 to 4, which cover every trial; make soak draws the first.
// A report of all runs ends the log. CHAOS_LOG=1 shows the workers' logs.
func TestChaos(t *testing.T) {
	rig.Long(t, "minutes of faults")
	t.Parallel() // it mostly waits
	seed := uint64(chaosEnv(t, "CHAOS_SEED", 1))
	messages := chaosEnv(t, "CHAOS_MESSAGES", 1500)
	rounds := chaosEnv(t, "CHAOS_ROUNDS", 4)
	atLeast, err := time.ParseDuration("0" + os.Getenv("CHAOS_FOR"))
	require.NoError(t, err, "CHAOS_FOR")
	totals := &chaos.Totals{}
	defer func() { t.Logf("report:\n%s", totals) }()
	for began := time.Now(); rounds > 0 || time.Since(began) < atLeast; rounds-- {
		name := fmt.Sprintf("CHAOS_SEED=%d CHAOS_MESSAGES=%d", seed, messages)
		if !t.Run(name, func(t *testing.T) { chaosRound(t, seed, messages, totals) }) {
			return
		}
		seed++
	}
}

func chaosEnv(t *testing.T, name string, otherwise int) int {
	text, given := os.LookupEnv(name)
	if !given || text == "" {
		return otherwise
	}
	n, err := strconv.Atoi(text)
	require.NoError(t, err, name)
	return n
}

func chaosRound(t *testing.T, seed uint64, messages int, totals *chaos.Totals) {
	over := time.Duration(messages) * time.Second / chaosPace
	faults := chaos.Schedule(seed, len(chaosWorkers), int((over+chaos.Cycle-1)/chaos.Cycle))
	trial := chaos.TrialOf(seed)
	c := newChaos(t)
	c.play(seed, messages, over, faults, trial)

	result := c.collect().Check()
	totals.Add(&c.history, result, c.injected)

	total, text := c.faults()
	t.Logf("seed %d, %s, %v: %d messages of %d facts committed, %d rolled back; %d faults:%s\n%s", seed, trial,
		time.Since(c.began).Round(time.Second),
		len(c.history.Records), len(c.history.Facts), len(c.history.RolledBack), total, text, result)
	if len(result.Violations) > 0 || len(c.problems) > 0 {
		for _, f := range faults {
			t.Log(f)
		}
	}
	require.Empty(t, c.problems)
	require.Empty(t, result.Violations)
	require.GreaterOrEqual(t, len(c.history.Records), messages*9/10)
	require.GreaterOrEqual(t, total, len(faults)*2/3, "faults that hurt")
}

// play is the run, until every message has ended.
func (c *chaosRun) play(seed uint64, messages int, over time.Duration, faults []chaos.Fault, trial chaos.Trial) {
	ctx, cancel := context.WithTimeout(c.Context(), over+4*rig.Patience)
	defer cancel()
	db := c.Open(rig.Through(c.door.Addr()), rig.Setting("application_name", producerName))
	c.began = time.Now()
	for _, s := range c.slots {
		s.start()
		c.Cleanup(func() { _ = s.lives[len(s.lives)-1].cmd.Process.Kill() }) // fails when it has ended as it should
	}
	var work sync.WaitGroup
	for n := range chaosProducers {
		work.Go(func() { c.produce(ctx, db, chaos.Blocks(seed, n, messages/chaosProducers+1), over) })
	}
	c.breakThings(ctx, faults)
	work.Wait()
	c.awaitEnd(ctx)
	for n := range c.slots {
		c.requireAlive(ctx, n, trial)
	}
	for _, s := range c.slots {
		s.end()
	}
}

// requireAlive has one worker alone at the database, and messages for it: whatever it has been
// through, it delivers. One of them goes through the trial meanwhile.
func (c *chaosRun) requireAlive(ctx context.Context, number int, trial chaos.Trial) {
	ctx, cancel := context.WithTimeout(ctx, 2*rig.Patience)
	defer cancel()
	began := time.Now()
	for n, s := range c.slots {
		if n != number {
			s.proxy.Refuse(true)
			s.proxy.Cut()
		}
	}
	during := chaos.Trial("normal operation")
	if number == triedWorker {
		during = trial
		c.undergo(ctx, trial)
	}
	c.tell(chaos.Orders, 1, 0)
	c.tell(chaos.Once, 1, 0)
	if c.awaitEnd(ctx); ctx.Err() != nil {
		c.problem(fmt.Errorf("worker %d does not deliver everything any more: %s", number, during))
	}
	c.slots[number].proxy.Limit(0)
	for n, s := range c.slots {
		if n != number {
			s.proxy.Refuse(false)
			c.outage(n, began)
		}
	}
}

// awaitEnd waits until every message has ended and every transport has returned, or until the
// limit. What has not ended by then fails the checks.
func (c *chaosRun) awaitEnd(ctx context.Context) {
	db := c.Open()
	for ctx.Err() == nil {
		var left, open int
		err := db.Raw(`SELECT count(*) FROM outbox WHERE sent_at IS NULL AND dead_at IS NULL`).Scan(&left).Error
		for _, s := range c.slots {
			n, failed := c.sink.open(s.lives[len(s.lives)-1].Worker)
			if open += n; failed != nil {
				err = failed
			}
		}
		if err == nil && left == 0 && open == 0 {
			return
		}
		rig.Pass(50 * time.Millisecond)
	}
}
