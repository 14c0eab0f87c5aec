package worker

import (
	"path/filepath"
	"testing"
	"time"

	"github.com/glebarez/sqlite"
	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

// Another connection holds the write lock of SQLite several times while a worker drains a backlog,
// each time for longer than the worker's statements wait. The claims and writes that fail as busy
// delay the drain and cost no delivery.
func TestADrainGoesOnAfterSQLiteWasBusy(t *testing.T) {
	const messages = 3000
	dsn := "file:" + filepath.Join(t.TempDir(), "busy.db") +
		"?_pragma=busy_timeout(20)&_pragma=journal_mode(WAL)&_pragma=synchronous(OFF)&_txlock=immediate"
	db := rig.OpenGorm(t, sqlite.Open(dsn), gorm.Config{})
	other := rig.OpenGorm(t, sqlite.Open(dsn), gorm.Config{})
	require.NoError(t, db.Use(outbox.Plugin{}))
	r := &rig.Rig{TB: t, DB: db}
	r.Enqueue(messages, outbox.Message{})
	box := &rig.Mailbox{}
	r.Start(r.Processor(db, outbox.ProcessorConfig{
		BatchSize: 20, PollInterval: 50 * time.Millisecond, Transports: rig.Only(box.Send),
	}))
	for n := range 6 {
		r.Await("deliveries between two locks", func() bool { return len(box.Deliveries()) > 20*n })
		tx := other.Begin()
		for tx.Error != nil { // the worker was writing
			tx = other.Begin()
		}
		rig.Pass(100 * time.Millisecond)
		require.NoError(t, tx.Rollback().Error)
	}
	rig.AwaitZero(t, "all are sent", func() int { return r.Count("sent_at IS NULL") })
	require.Len(t, box.Deliveries(), messages, "no message is delivered twice")
}
