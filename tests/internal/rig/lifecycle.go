package rig

import (
	"cmp"
	"slices"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

// WholeLife takes messages of the plugin's table through every outcome. Afterwards the table has
// four records.
func WholeLife(t *testing.T, db *gorm.DB, p outbox.Plugin) {
	t.Helper()
	last := Mail("failed")
	last.MaxAttempts = 1
	var rs []outbox.Receipt
	require.NoError(t, db.Transaction(func(tx *gorm.DB) (err error) {
		rs, err = p.EnqueueAll(tx, []outbox.Message{
			Keyed("sent", "t", "k"), Mail("retried"), Mail("rejected"), last,
		})
		require.NoError(t, err)
		again, err := p.Enqueue(tx, Keyed("again", "t", "k"))
		require.Equal(t, Repeat(rs[0]), again)
		return err
	}))
	work := func(transport outbox.Transport) outbox.Summary {
		cfg := outbox.ProcessorConfig{Transports: WithIdleTopics(transport)}
		processor, err := p.NewProcessor(db, cfg)
		require.NoError(t, err)
		return processor.ProcessOnce(t.Context())
	}
	want := outbox.Summary{Claimed: 4, Sent: 1, Retried: 1, Failed: 1, Rejected: 1}
	require.Equal(t, want, work(ByType))
	past := gorm.Expr(map[string]string{
		"postgres": "now()", "mysql": "created_at", "sqlite": "'2020-01-01 00:00:00.000+00:00'",
	}[db.Dialector.Name()])
	Exec(t, db, "UPDATE ? SET due_at = ? WHERE status = 'pending'", TableExpr(db, p), past)
	box := &Mailbox{}
	require.Equal(t, outbox.Summary{Claimed: 1, Sent: 1}, work(box))
	require.Equal(t, []string{"retried"}, box.Types())
	require.Equal(t, outbox.Summary{}, work(box))
}

// AfterLife checks what WholeLife has left with every operation of an outbox: it revives the dead,
// and deletes everything.
func AfterLife(t *testing.T, db *gorm.DB, p outbox.Plugin) {
	t.Helper()
	stats, err := p.Stats(db)
	require.NoError(t, err)
	require.Equal(t, []outbox.TopicStats{{Topic: "email", Recent: 4, RecentSent: 2, Rejected: 1, Failed: 1}}, stats)
	all := outbox.Filter{All: true}
	list, err := p.List(db, outbox.ListOptions{Filter: all})
	require.NoError(t, err)
	slices.Reverse(list)
	require.Equal(t, []string{"sent", "retried", "rejected", "failed"}, TypesOf(list))
	one, err := p.Get(db, list[0].ID, outbox.GetOptions{Reveal: true})
	require.NoError(t, err)
	require.Equal(t, "t", one.TenantID)
	require.Equal(t, "k", *one.IdempotencyKey)
	why, err := p.Explain(db, list[3].ID)
	require.NoError(t, err)
	require.Contains(t, why, "failed")

	for _, dryRun := range []bool{true, false} {
		revived, err := p.Redrive(db, outbox.RedriveOptions{
			Filter: outbox.Filter{All: true}, DryRun: dryRun,
		})
		require.NoError(t, err)
		require.EqualValues(t, 2, revived)
	}
	box := &Mailbox{}
	processor, err := p.NewProcessor(db, outbox.ProcessorConfig{Transports: WithIdleTopics(box)})
	require.NoError(t, err)
	require.Equal(t, outbox.Summary{Claimed: 2, Sent: 2}, processor.ProcessOnce(t.Context()))
	require.Equal(t, []string{"rejected", "failed"}, box.Types())

	require.NoError(t, db.Transaction(func(tx *gorm.DB) error {
		unwanted, err := p.Enqueue(tx, Keyed("unwanted", "t", "k2"))
		require.NoError(t, err)
		cancelled, err := p.Cancel(tx, outbox.Filter{
			IDs: []int64{unwanted.ID}, TenantID: "t", IdempotencyKey: "k2",
		})
		require.EqualValues(t, 1, cancelled)
		return err
	}))
	for _, first := range []bool{true, false} {
		require.NoError(t, db.Transaction(func(tx *gorm.DB) error {
			effect := func(*gorm.DB) error { return nil }
			ran, err := p.ConsumeOnce(tx, "consumer", one.MessageID, effect)
			require.Equal(t, first, ran)
			return err
		}))
	}
	purged, err := p.Purge(db, outbox.PurgeOptions{Before: time.Now().Add(time.Hour), Filter: outbox.Filter{All: true}})
	require.NoError(t, err)
	require.EqualValues(t, 5, purged)
	inbox := outbox.Plugin{Table: cmp.Or(p.Table, outbox.DefaultTable) + "_processed"}
	Exec(t, db, "UPDATE ? SET processed_at = '2020-01-01 00:00:00'", TableExpr(db, inbox))
	purged, err = p.PurgeConsumed(db, time.Hour)
	require.NoError(t, err)
	require.EqualValues(t, 1, purged)
	require.Equal(t, outbox.Summary{}, processor.ProcessOnce(t.Context()))
}

// TableExpr is the quoted name of a plugin's table.
func TableExpr(db *gorm.DB, p outbox.Plugin) any {
	table := p.Table
	if table == "" {
		table = outbox.DefaultTable
	}
	return gorm.Expr(db.Statement.Quote(table))
}
