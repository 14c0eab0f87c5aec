package dashboard

import (
	"context"
	"log/slog"
	"sync"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox/internal/faultypool"
	"github.com/stretchr/testify/require"
)

// Each chunk of the reports waits for one of the job's transactions.
func TestReportsGoUnreadWhileAJobKeepsTheOnlyConnectionBusy(t *testing.T) {
	withoutHurry(t, func(t *testing.T) {
		h, db := open(t, Options{Timeout: DefaultTimeout, Logger: slog.New(slog.DiscardHandler)})
		pool, err := db.DB()
		require.NoError(t, err)
		pool.SetMaxOpenConns(1)
		// The clock moves only once the job has the connection again, however late it is scheduled.
		afterTheJob := func(_ string, _ []any, run func() error) error {
			time.Sleep(time.Nanosecond)
			return run()
		}
		h.db = h.db.WithContext(t.Context())
		h.db.Statement.ConnPool = &faultypool.Pool{DB: pool, Around: afterTheJob}
		require.NoError(t, db.Exec(`WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT 15000)
			INSERT INTO outbox (topic, type, recipient, payload, message_id, status, attempts, max_attempts,
				due_at, created_at, updated_at, sent_at)
			SELECT 'sms', '', '', '{}', i, 'sent', 1, 16, at, at, at, at
			FROM n, (SELECT '2020-01-01 00:00:00+00:00' AS at)`).Error)
		enqueue(t, db, 1, sale) // an overview without topics has no warnings
		ctx, stop := context.WithCancel(t.Context())
		var job sync.WaitGroup
		defer job.Wait()
		defer stop()
		job.Go(func() {
			for ctx.Err() == nil {
				tx := db.Begin()
				time.Sleep(50 * time.Millisecond)
				tx.Commit()
			}
		})
		const warning = "The latest delivery reports could not be read"
		require.Contains(t, pageText(get(t, h, "/")), warning)
		stop()
		time.Sleep(2 * time.Minute)
		require.NotContains(t, pageText(get(t, h, "/")), warning)
	})
}
