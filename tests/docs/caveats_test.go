package docs

import (
	"strings"
	"testing"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/outboxtest"
	"github.com/gorm-outbox/outbox/outboxtest/sqlitetest"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/driver/postgres"
	"gorm.io/gorm"
	"gorm.io/plugin/dbresolver"
)

// GORM returns this error before it calls the plugin, so only the guide can explain it.
func TestTheErrorOfASecondUseIsInTheGuide(t *testing.T) {
	err := sqlitetest.Open(t).Use(outbox.Plugin{})
	require.Same(t, gorm.ErrRegistered, err)
	require.Contains(t, read(t, "../../docs/troubleshooting.md"), "`"+err.Error()+"`, from `db.Use`")
}

func TestASecondDatabaseNeedsItsOwnHandle(t *testing.T) {
	first, second := rig.New(t), rig.New(t)
	db := first.Open()
	require.NoError(t, db.Use(dbresolver.Register(dbresolver.Config{}).Register(dbresolver.Config{
		Sources: []gorm.Dialector{postgres.New(postgres.Config{Conn: second.DB.ConnPool})},
	}, "secondary")))
	secondary := db.Clauses(dbresolver.Use("secondary"), dbresolver.Write).Session(&gorm.Session{})
	rig.Enqueue(t, secondary, outbox.Message{Topic: rig.Orders})
	require.Equal(t, 1, second.Count("status = 'pending'"), "a transaction stays on its database")

	p := first.Processor(secondary, outbox.ProcessorConfig{})
	require.Zero(t, p.ProcessAll(t.Context()).Sent)

	first.Enqueue(1, outbox.Message{})
	_, err := outbox.CancelAll(secondary, outbox.CancelOptions{Filter: outbox.Filter{Topic: rig.Orders}})
	require.NoError(t, err)
	require.Equal(t, 1, first.Count("status = 'cancelled'"))
	require.Equal(t, 1, second.Processor(second.DB, outbox.ProcessorConfig{}).ProcessAll(t.Context()).Sent)
}

func TestAnEmptyFieldDoesNotNarrowAFilter(t *testing.T) {
	db := sqlitetest.Open(t)
	rig.Enqueue(t, db, rig.Keyed("a", "", "a"), rig.Mail("b"), outbox.Message{Topic: "sms"})
	tx := rig.Begin(t, db)
	for _, f := range []outbox.Filter{{}, {Topic: "email", IDs: []int64{}}} {
		_, err := outbox.Cancel(tx, f)
		require.ErrorIs(t, err, outbox.ErrInvalid)
	}
	n, err := outbox.Cancel(tx, outbox.Filter{Topic: "email", IdempotencyKey: "", IDs: nil})
	require.NoError(t, err)
	require.EqualValues(t, 2, n)
}

func TestAnInsertSkipsTheRouteAndFailsForARepeatedKey(t *testing.T) {
	db := rig.OpenGorm(t, rig.Postgres(t), gorm.Config{})
	drop := func(*gorm.DB, outbox.Message) ([]outbox.Message, error) { return nil, nil }
	require.NoError(t, db.Use(outbox.Plugin{Route: drop}))
	keyed := strings.NewReplacer("(topic,", "(idempotency_key, topic,", "('email',", "('order:7', 'email',").
		Replace(insertStatement)
	rig.Exec(t, db, keyed)
	require.Equal(t, 1, rig.Drain(t, db, &rig.Mailbox{}).Sent)

	tx := rig.Begin(t, db)
	require.Equal(t, "23505", rig.SQLState(tx.Exec(keyed).Error))
	require.Error(t, tx.Commit().Error)
}

func TestMatchFindsCancelledRecordsButNotRoutedKeys(t *testing.T) {
	route := func(_ *gorm.DB, m outbox.Message) ([]outbox.Message, error) {
		sms, push := m, m
		sms.Topic, push.Topic = "sms", "push"
		return []outbox.Message{sms, push}, nil
	}
	db := sqlitetest.Open(t, outbox.Plugin{Route: route})
	rig.Enqueue(t, db, rig.Keyed("a", "", "order:7"))
	outboxtest.RequireNotEnqueued(t, db, outboxtest.Match{IdempotencyKey: "order:7"})
	_, err := outbox.CancelAll(db, outbox.CancelOptions{Filter: outbox.Filter{IdempotencyKey: "order:7"}})
	require.NoError(t, err)
	require.Equal(t, outbox.StatusCancelled, outboxtest.RequireEnqueued(t, db, outboxtest.Match{Topic: "sms"}).Status)
}
