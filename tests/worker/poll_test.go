package worker

import (
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/internal/store"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

// Otherwise every round during a send would make an empty claim.
func TestAPollLeavesOutLeasedRecordsWithKeys(t *testing.T) {
	rig.EachEngine(t, gorm.Config{}, func(t *testing.T, db *gorm.DB) {
		q := queueOf(t, db, false)
		hasWork := func() bool {
			found, _, err := q.TopicsWithWork(t.Context(), []string{"email"})
			require.NoError(t, err)
			return found["email"].Ordered
		}
		rig.Enqueue(t, db, rig.Mail("without a key"))
		for _, key := range []string{"b", "a", "c"} {
			m := rig.Mail("x")
			m.OrderingKey = key
			rig.Enqueue(t, db, m)
			require.True(t, hasWork(), key)
			claims, _, err := q.ClaimOrdered(t.Context(), store.ClaimRequest{
				Topic: "email", Limit: 10, Run: 10, Lease: time.Hour, Owner: "x",
			})
			require.NoError(t, err)
			require.Len(t, claims, 1)
			require.False(t, hasWork(), key)
		}
		require.NoError(t, db.Model(&outbox.Record{}).Where("ordering_key = 'b'").
			UpdateColumn("leased_until", q.Time(time.Now().UTC().Add(-time.Hour))).Error)
		require.True(t, hasWork(), "the lease has expired")
	})
}

func TestAPollOfFairTopicsTellsWhatIsDueAndWhatWaits(t *testing.T) {
	for _, engine := range rig.Engines {
		t.Run(engine.Name, func(t *testing.T) {
			db := engine.Open(t, gorm.Config{})
			require.NoError(t, db.Use(outbox.Plugin{Fair: true}))
			q := queueOf(t, db, true)
			rig.Enqueue(t, db,
				outbox.Message{Topic: "due"}, outbox.Message{Topic: "later", Delay: time.Hour},
				outbox.Message{Topic: "both", TenantID: "a", Delay: time.Hour},
				outbox.Message{Topic: "both", TenantID: "z"}, outbox.Message{Topic: "leased"},
				outbox.Message{Topic: "key", OrderingKey: "k", Delay: time.Hour})
			_, err := q.Claim(t.Context(), store.ClaimRequest{Topic: "leased", Limit: 1, Lease: time.Hour})
			require.NoError(t, err)
			want := map[string]store.Work{
				"due": {Due: true}, "later": {Later: true}, "both": {Due: true, Later: true},
				"key": {Ordered: true},
			}
			topics := []string{"due", "later", "both", "key", "leased", "empty"}
			use := store.DueIndexes{Tenants: true}
			found, _, err := q.TopicsWithDueWork(t.Context(), topics, use)
			require.NoError(t, err)
			require.Equal(t, want, found)
			for _, topic := range topics {
				found, _, err := q.TopicsWithDueWork(t.Context(), []string{topic}, use)
				require.NoError(t, err)
				require.Equal(t, want[topic], found[topic], topic)
				due, err := q.CountDue(t.Context(), topic)
				require.NoError(t, err)
				require.Equal(t, want[topic].Due, due == 1, topic)
			}
		})
	}
}

func TestAPollReadsLittleWhateverTheStatisticsSay(t *testing.T) {
	t.Parallel()
	for name, analyzed := range map[string]string{
		"leased":  "status = 'processing', leased_until = now() + interval '1 hour'",
		"drained": "status = 'sent', sent_at = now()",
	} {
		for _, key := range []string{"NULL", "md5(CAST(id AS text))"} {
			t.Run(name+", key "+key, func(t *testing.T) {
				r := rig.New(t)
				r.Exec("ALTER TABLE outbox SET (autovacuum_enabled = off)")
				fill(r, rig.Orders, 500, "due")
				r.Exec("UPDATE outbox SET ordering_key = " + key + ", " + analyzed)
				r.Exec("VACUUM (ANALYZE) outbox")
				fill(r, rig.Orders, 3000, "due")
				r.Exec("UPDATE outbox SET leased_until = NULL, ordering_key = " + key)

				statements := &rig.StatementLog{}
				q := queueOf(t, r.Open(statements.Record), false)
				for _, topics := range [][]string{{rig.Orders}, {rig.Orders, "other"}} {
					statements.Take()
					_, _, err := q.TopicsWithWork(t.Context(), topics)
					require.NoError(t, err)
					poll := fromLog(statements.Take()[0])
					for _, mode := range []string{"force_custom_plan", "force_generic_plan"} {
						require.Less(t, poll.explain(r, mode).mostRows(), 10.0, "%v, %s", topics, mode)
					}
				}
			})
		}
	}
}

// mostRows returns the largest number of rows that a step of the plan has produced.
func (p *plan) mostRows() float64 {
	most := p.Rows
	for i := range p.Plans {
		most = max(most, p.Plans[i].mostRows())
	}
	return most
}

func TestDeleteSentIsNotPlannedForEveryMessage(t *testing.T) {
	t.Parallel()
	r := rig.NewOn(t, rig.Cluster(t), outbox.Plugin{DeleteSent: true})
	fill(r, "later", 5000, "future")
	r.Exec("ANALYZE outbox")
	db := r.Open()
	pool, err := db.DB()
	require.NoError(t, err)
	pool.SetMaxOpenConns(1)
	p := r.Processor(db, outbox.ProcessorConfig{})
	for range 10 {
		r.Enqueue(1, outbox.Message{})
		require.Equal(t, 1, p.ProcessOnce(t.Context()).Sent)
	}
	var reused *int // PostgreSQL 13 does not count plans
	require.NoError(t, pool.QueryRow(`SELECT max(CAST(to_jsonb(s) ->> 'generic_plans' AS integer))
		FROM pg_prepared_statements AS s WHERE statement LIKE $1 HAVING count(*) > 0`,
		"%DELETE FROM%lease_token%").Scan(&reused))
	if reused == nil {
		t.Skip("the server does not count the plans of a statement")
	}
	require.Positive(t, *reused)
}
