package worker

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

func TestAPausedTypeIsMovedOutOfTheWay(t *testing.T) {
	for _, engine := range rig.Engines {
		for _, fair := range []bool{false, true} {
			t.Run(fmt.Sprint(engine.Name, "/fair=", fair), func(t *testing.T) {
				db := engine.Open(t, gorm.Config{})
				require.NoError(t, db.Use(outbox.Plugin{Fair: fair}))
				news, reset := rig.Mail("newsletter"), rig.Mail("reset")
				reset.TenantID = "newsletter" // a tenant is not a type
				rig.Enqueue(t, db, news, news, news, reset)
				lane := outbox.Lane{Topic: "email", Type: "newsletter"}
				require.NoError(t, outbox.Pause(db, lane, outbox.PauseOptions{}))
				box := &rig.Mailbox{}
				rig.Drain(t, db, box)
				require.Equal(t, []string{"reset"}, box.Types())
				for _, r := range rig.Records(t, db)[:3] {
					require.Greater(t, r.DueAt.Sub(r.CreatedAt), 59*time.Minute)
				}
				_, err := outbox.Resume(db, lane)
				require.NoError(t, err)
				require.Equal(t, 3, rig.Drain(t, db, box).Sent)
			})
		}
	}
}

// The statement that defers a type reads only the head of the index, whether the table has
// statistics or not, and whatever is behind it.
func TestAPausedTypeDoesNotReadTheBacklogOfOthers(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	r.Exec("ALTER TABLE outbox SET (autovacuum_enabled = false)")
	fill(r, rig.Orders, 30_000, "due")
	r.Exec("UPDATE outbox SET type = 'newsletter' WHERE id BETWEEN 1000 AND 1099")
	statements := &rig.StatementLog{}
	require.NoError(t, outbox.Pause(r.DB, outbox.Lane{Topic: rig.Orders, Type: "newsletter"}, outbox.PauseOptions{}))
	r.Processor(r.Open(statements.Record), outbox.ProcessorConfig{BatchSize: 1}).ProcessOnce(t.Context())
	require.Equal(t, 100, r.Count("due_before_hold IS NOT NULL"))
	var deferrals []statement
	for _, s := range statements.Take() {
		if strings.Contains(s.SQL, "SET due_before_hold") {
			deferrals = append(deferrals, statement{s.SQL, s.Args[1:]})
		}
	}
	require.Len(t, deferrals, 1)
	r.Exec("UPDATE outbox SET due_at = due_before_hold, due_before_hold = NULL WHERE due_before_hold IS NOT NULL")
	for _, statistics := range []string{"SELECT 1", "ANALYZE outbox"} {
		r.Exec(statistics)
		executed := deferrals[0].explain(r, "auto")
		require.EqualValues(t, 100, executed.Rows)
		require.False(t, executed.scans("outbox"), statistics)
		require.LessOrEqual(t, mostRows(executed), 5000.0, statistics)
	}
}

func mostRows(p *plan) float64 {
	most := p.Rows
	for i := range p.Plans {
		most = max(most, mostRows(&p.Plans[i]))
	}
	return most
}

// A large backlog is due far ahead, because its messages come back one after another.
func TestSetRateBringsBackTheMessagesThatWaitForTheirTurn(t *testing.T) {
	rig.EachEngine(t, gorm.Config{}, func(t *testing.T, db *gorm.DB) {
		m := outbox.Message{Topic: "email", TenantID: "flood"}
		keyed, scheduled := m, m
		keyed.OrderingKey, scheduled.Delay = "k", time.Hour
		rig.Enqueue(t, db, append(slices.Repeat([]outbox.Message{m, keyed}, 5), scheduled)...)
		rate := outbox.TenantRate{Topic: "email", TenantID: "flood", PerSecond: 0.001}
		require.NoError(t, outbox.SetRate(db, rate))
		p, err := outbox.NewProcessor(db, outbox.ProcessorConfig{
			Transports: map[string]outbox.Transport{"email": &rig.Mailbox{}},
		})
		require.NoError(t, err)
		s := p.ProcessAll(t.Context())
		require.Equal(t, 1, s.Sent)
		require.Equal(t, outbox.StoppedByRate, s.Stopped)
		require.NoError(t, db.Model(&outbox.Record{}).Where("due_before_hold IS NOT NULL").
			UpdateColumn("due_at", queueOf(t, db, false).Time(time.Now().Add(time.Hour))).Error)

		rate.PerSecond = 0
		require.NoError(t, outbox.SetRate(db, rate))
		require.Equal(t, 9, rig.Drain(t, db, &rig.Mailbox{}).Sent)
	})
}

func TestProcessAllWaitsAsLongAsTheProviderAsks(t *testing.T) {
	for wait, want := range map[time.Duration]struct {
		sent    int
		stopped outbox.StopReason
	}{100 * time.Millisecond: {50, ""}, time.Hour: {10, outbox.StoppedByHold}} {
		t.Run(wait.String(), func(t *testing.T) {
			t.Parallel()
			r := rig.New(t)
			r.Enqueue(50, outbox.Message{})
			var calls atomic.Int64
			s := r.Processor(r.DB, outbox.ProcessorConfig{
				Concurrency: 1, BatchSize: 1,
				Transports: rig.Only(func(context.Context, outbox.Delivery) (string, error) {
					// Messages that were claimed ahead can start until the hold is written.
					if n := calls.Add(1); n%11 == 0 || n > 11 && wait == time.Hour {
						return "", policy.Failure{Category: policy.CategoryRateLimited, RetryAfter: wait}
					}
					return "", nil
				}),
			}).ProcessAll(t.Context())
			require.Equal(t, want.stopped, s.Stopped)
			require.Equal(t, want.sent, 50-r.Count("status = 'pending' AND (last_error_category IS NULL OR ?)", wait == time.Hour))
		})
	}
}

func TestProcessAllNamesOnlyHoldsOfItsTopics(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	r.Enqueue(1, outbox.Message{})
	p := r.Processor(r.DB, outbox.ProcessorConfig{})
	require.NoError(t, outbox.Pause(r.DB, outbox.Lane{Topic: "other"}, outbox.PauseOptions{}))
	require.Equal(t, outbox.Summary{Claimed: 1, Sent: 1}, p.ProcessAll(t.Context()))
	r.Enqueue(1, outbox.Message{})
	require.NoError(t, outbox.Pause(r.DB, outbox.Lane{Topic: rig.Orders}, outbox.PauseOptions{}))
	require.Equal(t, "stopped hold", p.ProcessAll(t.Context()).String())
}
