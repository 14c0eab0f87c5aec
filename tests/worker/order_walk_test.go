package worker

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/internal/store"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

func queueOf(t *testing.T, db *gorm.DB, fair bool) *store.Queue {
	s, err := store.New(db.Name(), store.Options{
		Table: "outbox", TenantName: "tenant_id", TenantType: "text", Record: outbox.Record{}, Fair: fair,
	})
	require.NoError(t, err)
	return s.On(db)
}

// More keys cannot be claimed than several steps of a walk pass. A new process, as a scheduler starts
// it, still finds the key behind them.
func TestProcessAllPassesKeysThatCannotBeClaimed(t *testing.T) {
	const records = 30_000
	for name, block := range map[string]func(r *rig.Rig){
		"their first messages wait for a retry": func(r *rig.Rig) {
			r.Exec("UPDATE outbox SET due_at = now() + interval '1 hour' WHERE id % 2 = 0")
		},
		"their tenant is paused": func(r *rig.Rig) {
			require.NoError(r, outbox.Pause(r.DB, outbox.Lane{Topic: rig.Orders, TenantID: "flood"}, outbox.PauseOptions{}))
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := rig.New(t)
			r.Exec(`INSERT INTO outbox (id, tenant_id, topic, type, recipient, payload, message_id, status, attempts,
					max_attempts, due_at, created_at, updated_at, ordering_key)
				SELECT -i, 'flood', 'orders', '', '', '1', gen_random_uuid(), 'pending', 0, 8, now(), now(), now(),
					'order:' || (i + 1) / 2
				FROM generate_series(1, ?) AS i`, records)
			block(r)
			r.Exec("ANALYZE outbox")
			r.Enqueue(1, outbox.Message{OrderingKey: "z"})
			statements := &rig.StatementLog{}
			require.Equal(t, 1, r.Processor(r.Open(statements.Record), outbox.ProcessorConfig{}).ProcessAll(t.Context()).Sent)
			require.Less(t, len(statements.Take()), 50, "the walk skips them")
		})
	}
}

// The worker has delivered a later message of the key, and must not continue behind that one.
func TestARedrivenMessageKeepsItsPlace(t *testing.T) {
	rig.Bubble(t, func(t *testing.T, r *rig.Rig) {
		r.Start(r.Processor(r.Open(), outbox.ProcessorConfig{
			Transports: rig.Only(func(_ context.Context, d outbox.Delivery) (string, error) {
				if d.Type == "bad" {
					return "", policy.Failure{Category: policy.CategoryRejected}
				}
				return "", nil
			}),
		}))
		r.Enqueue(1, outbox.Message{Type: "bad", OrderingKey: "parcel"})
		r.Enqueue(30, outbox.Message{OrderingKey: "parcel"})
		rig.Pass(3 * time.Second)
		require.Equal(t, 30, r.Count("status = 'sent'"))
		r.Exec("UPDATE outbox SET status = 'pending', dead_at = NULL, due_at = now() + interval '1 hour' WHERE id = 1")
		r.Enqueue(1, outbox.Message{OrderingKey: "parcel"})
		rig.Pass(10 * time.Second)
		require.Equal(t, 2, r.Count("status = 'pending'"))
	})
}

// A worker whose clock is ahead of the database's asks for a past that has not come yet.
func TestAClaimOfThePastTakesNothingBeforeItIsDue(t *testing.T) {
	rig.EachEngine(t, gorm.Config{}, func(t *testing.T, db *gorm.DB) {
		rig.Enqueue(t, db, outbox.Message{Topic: "email", Delay: 5 * time.Minute})
		found, err := queueOf(t, db, false).Claim(t.Context(), store.ClaimRequest{
			Topic: "email", Limit: 10, Lease: time.Minute, Until: time.Now().Add(time.Hour),
		})
		require.NoError(t, err)
		require.Empty(t, found)
	})
}

func TestRecentKeysAreClaimedInOrder(t *testing.T) {
	rig.EachEngine(t, gorm.Config{}, func(t *testing.T, db *gorm.DB) {
		q := queueOf(t, db, false)
		create, err := q.LacksDueIndex(t.Context(), true)
		require.NoError(t, err)
		require.Equal(t, db.Name() == "mysql", create != "", "only MySQL leaves the index to the operator")
		if create != "" {
			rig.Exec(t, db, create)
		}
		add := func(key string, due time.Duration) int64 {
			return rig.Enqueue(t, db, outbox.Message{Topic: "email", OrderingKey: key, ScheduledFor: time.Now().Add(due)})[0].ID
		}
		add("old", -2*time.Hour)
		add("waits", time.Hour)
		add("waits", -time.Minute)
		want := []int64{add("z", -2*time.Hour), add("z", -time.Minute)}
		add("", -time.Minute)

		r := store.ClaimRequest{Topic: "email", Limit: 10, Run: 10, Lease: time.Minute, Token: "token"}
		r.Keys, err = q.RecentKeys(t.Context(), "email", time.Hour)
		require.NoError(t, err)
		require.ElementsMatch(t, []string{store.Key("waits", ""), store.Key("z", "")}, r.Keys)
		claims, _, err := q.ClaimOrdered(t.Context(), r)
		require.NoError(t, err)
		require.Len(t, claims, 2)
		require.Equal(t, want, []int64{claims[0].ID, claims[1].ID})
		released, err := q.TakeBack(t.Context(), r, true)
		require.NoError(t, err)
		require.Equal(t, 2, released)
	})
}

// Another process can finish the last message of a key after it was listed.
func TestAClaimOfSomeKeysContinuesAfterOneThatIsGone(t *testing.T) {
	rig.EachEngine(t, gorm.Config{}, func(t *testing.T, db *gorm.DB) {
		for _, key := range []string{"a", "c", "d"} {
			rig.Enqueue(t, db, outbox.Message{Topic: "email", OrderingKey: key})
		}
		r := store.ClaimRequest{
			Topic: "email", Limit: 2, Run: 10, Lease: time.Minute, Token: "token",
			Keys: []string{store.Key("d", ""), store.Key("c", ""), store.Key("b", ""), store.Key("a", "")},
		}
		claims, step, err := queueOf(t, db, false).ClaimOrdered(t.Context(), r)
		require.NoError(t, err)
		require.Len(t, claims, 2)
		require.Equal(t, "c", claims[1].OrderingKey)
		require.NotEmpty(t, step.Next, "the claim was full")
	})
}

// A migration builds the optional indexes only on a small table. On a large one, messages are
// delivered without them, and the statement that a worker would log creates them.
func TestOptionalIndexesOfALargeTableAreLeftToTheOperator(t *testing.T) {
	for _, engine := range rig.Engines {
		t.Run(engine.Name, func(t *testing.T) {
			db := engine.Open(t, gorm.Config{})
			require.NoError(t, db.Use(outbox.Plugin{Fair: true}))
			q := queueOf(t, db, true)
			lacks := func() (statements []string) {
				for _, ordered := range []bool{false, db.Name() != "mysql"} {
					create, err := q.LacksDueIndex(t.Context(), ordered)
					require.NoError(t, err)
					if create != "" {
						statements = append(statements, create)
					}
				}
				return statements
			}
			drop := func() {
				if db.Name() == "mysql" {
					rig.Exec(t, db, "DROP INDEX outbox_due ON outbox")
				} else {
					rig.Exec(t, db, "DROP INDEX outbox_due")
					rig.Exec(t, db, "DROP INDEX outbox_recent")
				}
				require.NotEmpty(t, lacks())
			}
			drop()
			require.NoError(t, outbox.Migrate(db))
			require.Empty(t, lacks())
			if db.Name() == "sqlite" {
				return // it cannot build an index in the background
			}

			drop()
			later := make([]outbox.Message, 10_001)
			for i := range later {
				later[i] = outbox.Message{Topic: "email", TenantID: fmt.Sprint(i), Delay: time.Hour}
			}
			rig.Enqueue(t, db, later...)
			require.NoError(t, outbox.Migrate(db))
			require.Len(t, lacks(), 2)
			rig.Enqueue(t, db, outbox.Message{Topic: "email", TenantID: "z"}, outbox.Message{Topic: "email", OrderingKey: "z"})
			require.Equal(t, 2, rig.Drain(t, db, &rig.Mailbox{}).Sent)
			for statements := lacks(); len(statements) > 0; statements = lacks() {
				require.Regexp(t, "^(CREATE INDEX CONCURRENTLY|ALTER TABLE)", statements[0])
				rig.Exec(t, db, statements[0])
			}
		})
	}
}
