//go:build kafka

package kafka_test

import (
	"bytes"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/tests/internal/kafkatest"
	"github.com/gorm-outbox/outbox/tests/internal/pgtest"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/driver/postgres"
	"gorm.io/gorm"
)

// retainedWAL returns the rows of the guide's query.
func (p *pipeline) retainedWAL() (rows []int64) {
	require.NoError(p.t, p.db.Raw(p.guide("SELECT pg_current_wal_lsn")).Scan(&rows).Error)
	return rows
}

func (p *pipeline) alterSystem(name, value string) {
	rig.Exec(p.t, p.db, fmt.Sprintf("ALTER SYSTEM SET %s = '%s'", name, value))
	rig.Exec(p.t, p.db, "SELECT pg_reload_conf()")
	p.awaitSQL("SELECT current_setting(?) = ?", name, value)
}

func testRetainedWAL(t *testing.T, w *kafkatest.Connect) {
	const megabyte = int64(1 << 20)
	p := newPipeline(t, w, outbox.Plugin{})
	p.Settings["heartbeat.interval.ms"] = "500"
	p.start()
	awaitFreed := func() {
		awaitSlowly(t, "the WAL is freed", func() bool {
			rig.Exec(t, p.db, "CHECKPOINT") // logs a point from which a slot can restart
			return p.retainedWAL()[0] < megabyte
		})
	}
	rig.Exec(t, p.db, "CREATE TABLE other AS SELECT generate_series(1, 50000)")
	awaitFreed()
	p.stop()
	rig.Exec(t, p.db, "INSERT INTO other SELECT * FROM other")
	require.Greater(t, p.retainedWAL()[0], megabyte)
	p.resume()
	awaitFreed()
}

// testLostSlot loses the slot twice: it is dropped during a backlog, and later invalidated.
func testLostSlot(t *testing.T, w *kafkatest.Connect) {
	p := newPipeline(t, w, outbox.Plugin{})
	p.start()
	from := p.position()
	p.enqueue("first")
	p.awaitOffset(from)

	// The connector gets only as far as a message that Kafka refuses.
	p.stop()
	p.enqueue("read late")
	rig.Enqueue(t, p.db, outbox.Message{Topic: "not/valid"})
	rig.Exec(t, p.db, "DELETE FROM outbox WHERE topic = 'not/valid'")
	p.enqueue("unread")
	enqueued := time.Now()
	p.resume()
	p.awaitTask("FAILED")
	p.stop()
	require.Equal(t, []string{"first", "read late"}, p.awaitType("read late"))
	require.True(t, p.published()[1].EnqueuedAt.After(enqueued),
		"a Kafka timestamp is when Debezium read the row, so the gap begins before the last one")

	p.dropSlot()
	p.enqueue("dropped")
	p.resume()
	require.Contains(t, p.awaitTask("FAILED").Trace, "no longer available on the server")
	p.recoverSlot("dropped")

	p.stop()
	p.enqueue("invalidated")
	p.alterSystem("max_slot_wal_keep_size", "0")
	awaitSlowly(t, "the slot is invalidated", func() bool {
		rig.Exec(t, p.db, "SELECT pg_switch_wal()")
		rig.Exec(t, p.db, "CHECKPOINT")
		return rig.Scalar[bool](t, p.db, "SELECT wal_status = 'lost' FROM pg_replication_slots")
	})
	p.alterSystem("max_slot_wal_keep_size", "-1")
	p.resume()
	awaitSlowly(t, "the task waits for the slot, instead of failing", func() bool {
		return bytes.Contains(w.Log(), []byte("Cannot obtain valid replication slot"))
	})
	p.recoverSlot("invalidated")
	p.expect("first", "read late", "unread", "dropped", "invalidated")
}

// After a failover, the connector reconnects by itself. It must not just create another slot.
func testSlotLostWhileRunning(t *testing.T, w *kafkatest.Connect) {
	p := newPipeline(t, w, outbox.Plugin{})
	p.start()
	from := p.position()
	p.enqueue("first")
	p.awaitOffset(from)
	rig.Exec(t, p.db, `SELECT pg_terminate_backend(active_pid, 60000), pg_drop_replication_slot(slot_name)
		FROM pg_replication_slots`)
	p.enqueue("unread")
	require.Contains(t, p.awaitTask("FAILED").Trace, "no longer available on the server")
	p.recoverSlot("unread")

	// After a crash, the connector may read the copies again when their table is gone.
	p.stop()
	p.copyGap(time.Unix(0, 0))
	rig.Exec(t, p.db, "DROP TABLE outbox_gap")
	p.resume()
	p.expect("first", "unread")
}

func (p *pipeline) dropSlot() {
	rig.Exec(p.t, p.db, "SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots")
}

// recoverSlot follows the guide, up to the arrival of the gap's last message.
func (p *pipeline) recoverSlot(last string) {
	require.Empty(p.t, p.retainedWAL(), "the alert fires")
	p.stop()
	// No transaction of these tests overlaps another, so there is nothing to subtract.
	gapStart := time.UnixMicro(p.offset().Microseconds)
	require.Positive(p.t, gapStart.Unix())
	p.call(http.MethodDelete, "/offsets")
	p.dropSlot()
	p.resume()
	p.awaitTest()
	p.copyGap(gapStart)
	p.awaitType(last)
	rig.Exec(p.t, p.db, "DROP TABLE outbox_gap")
}

func (p *pipeline) copyGap(gapStart time.Time) {
	const literal = "'" + time.RFC3339Nano + "'"
	script := strings.NewReplacer(
		":'gap_start'", gapStart.Format(literal), ":'gap_end'", time.Now().Format(literal),
	).Replace(p.guide("CREATE TABLE outbox_gap"))
	for statement := range strings.SplitSeq(strings.TrimSuffix(script, ";"), ";") {
		rig.Exec(p.t, p.db, statement)
	}
}

func testPromotion(t *testing.T, w *kafkatest.Connect) {
	p := newPipeline(t, w, outbox.Plugin{})
	require.GreaterOrEqual(t, p.postgres.Version(), 17_00_00, "failover slots need PostgreSQL 17")
	standby, err := pgtest.StartStandby(p.postgres, "standby", pgtest.Options{
		Settings: map[string]string{"sync_replication_slots": "on", "hot_standby_feedback": "on"},
	})
	require.NoError(t, err)
	t.Cleanup(standby.Stop)
	next := rig.OpenGorm(t, postgres.Open(standby.DSN("postgres")), gorm.Config{})
	require.NoError(t, next.Use(outbox.Plugin{SkipMigrate: true}))
	p.alterSystem("synchronized_standby_slots", "standby")
	p.start()

	writing := make(chan error, 1)
	go func(db *gorm.DB) { writing <- enqueueUntilError(db, p.Name) }(p.db)
	awaitSlowly(t, "the standby has the slot", func() bool {
		rig.Exec(t, p.db, "SELECT pg_log_standby_snapshot()")
		return len(p.published()) > 200 && rig.Scalar[bool](t, next,
			"SELECT count(*) > 0 FROM pg_replication_slots WHERE synced AND NOT temporary")
	})
	require.Empty(t, writing)
	p.postgres.Crash()
	rig.Wait(t, "the writer fails", writing)
	p.db = next
	require.True(t, rig.Scalar[bool](t, next, "SELECT pg_promote()"))
	p.enqueue("promoted")
	require.NoError(t, p.SetDatabase(standby.DSN("postgres")))
	require.NoError(t, p.Apply())
	p.awaitType("promoted")

	var committed, published []string
	for _, r := range rig.Records(t, next) {
		committed = append(committed, r.MessageID)
	}
	for _, d := range p.published() {
		published = append(published, d.MessageID)
	}
	require.Equal(t, committed, published)
	t.Logf("%d messages, %d duplicates", len(published), len(p.consumed)-len(published))
}

func enqueueUntilError(db *gorm.DB, topic string) (err error) {
	for ; err == nil; rig.Pass(20 * time.Millisecond) {
		err = db.Transaction(func(tx *gorm.DB) error {
			_, err := outbox.Enqueue(tx, outbox.Message{Topic: topic})
			return err
		})
	}
	return err
}
