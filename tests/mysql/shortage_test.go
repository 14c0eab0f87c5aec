package mysql

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/internal/dbconn"
	"github.com/gorm-outbox/outbox/internal/faultypool"
	"github.com/gorm-outbox/outbox/outboxtest"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"gorm.io/driver/mysql"
	"gorm.io/gorm"
)

// While the first of these is in effect, every statement with a parameter fails with error 1461.
const (
	beginShortage = "SET GLOBAL max_prepared_stmt_count = 0"
	endShortage   = "SET GLOBAL max_prepared_stmt_count = DEFAULT"
)

func TestAShortageOfPreparedStatementsIsAnOutage(t *testing.T) {
	rig.EachOwnMySQL(t, func(t *testing.T, dsn string) {
		db := rig.OpenGorm(t, mysql.Open(dsn), gorm.Config{})
		require.NoError(t, db.Use(outbox.Plugin{}))
		for name, check := range map[string]func(*testing.T, *gorm.DB){
			"an outcome outlasts its lease": keepsAnOutcomeAfterItsLease,
			"the log advises no migration":  advisesNoMigration,
			"retention keeps a dead letter": keepsADeadLetter,
		} {
			t.Run(name, func(t *testing.T) { check(t, db) })
			rig.Exec(t, db, endShortage)
			rig.Exec(t, db, "DELETE FROM outbox")
		}
	})
}

// through returns another handle on the pool of db, whose statements pass through around.
func through(t *testing.T, db *gorm.DB, around func(string, []any, func() error) error) *gorm.DB {
	pool, err := db.DB()
	require.NoError(t, err)
	other, err := gorm.Open(mysql.New(mysql.Config{Conn: &faultypool.Pool{DB: pool, Around: around}}))
	require.NoError(t, err)
	require.NoError(t, other.Use(outbox.Plugin{SkipMigrate: true}))
	return other
}

func keepsAnOutcomeAfterItsLease(t *testing.T, db *gorm.DB) {
	rig.Enqueue(t, db, outbox.Message{Topic: rig.Orders})
	var sends, statements atomic.Int64
	counted := through(t, db, func(_ string, _ []any, run func() error) error {
		statements.Add(1)
		return run()
	})
	p, err := outbox.NewProcessor(counted, outbox.ProcessorConfig{
		Lease: 10 * time.Second, Timeout: 5 * time.Second, Logger: slog.New(slog.DiscardHandler),
		Transports: rig.Only(func(context.Context, outbox.Delivery) (string, error) {
			sends.Add(1)
			return "", db.Exec(beginShortage).Error
		}),
	})
	require.NoError(t, err)
	done := make(chan outbox.Summary, 1)
	go func() { done <- p.ProcessOnce(t.Context()) }()
	rig.Await(t, "the lease ends", func() bool {
		const ended = "SELECT count(*) FROM outbox WHERE leased_until < UTC_TIMESTAMP(6)"
		return rig.Scalar[int](t, db, ended) == 1
	})
	before := statements.Load()
	rig.Await(t, "the processor keeps trying, or gives up", func() bool {
		return statements.Load() > before+3 || len(done) > 0
	})
	rig.Exec(t, db, endShortage)
	require.Equal(t, 1, rig.Wait(t, "the outcome", done).Sent)
	require.EqualValues(t, 1, sends.Load())
	require.Equal(t, outbox.StatusSent, rig.Records(t, db)[0].Status)
}

func advisesNoMigration(t *testing.T, db *gorm.DB) {
	var log bytes.Buffer
	p, err := outbox.NewProcessor(db, outbox.ProcessorConfig{
		Transports: rig.Only(rig.Accept), Logger: slog.New(slog.NewTextHandler(&log, nil)),
	})
	require.NoError(t, err)
	rig.Exec(t, db, beginShortage)
	require.Equal(t, "code 1461", p.ProcessAll(t.Context()).LastError)
	require.NotContains(t, log.String(), "Migrate")
}

// The shortage affects only the statement that asks how far the DeadLetter functions have come.
func keepsADeadLetter(t *testing.T, db *gorm.DB) {
	rig.Enqueue(t, db, rig.Mail("rejected"))
	outboxtest.DrainWith(t, db, outbox.ProcessorConfig{
		Logger: slog.New(slog.DiscardHandler),
		Topics: map[string]outbox.TopicConfig{"email": {
			Transport:  rig.ByType,
			DeadLetter: func(*gorm.DB, outbox.Record) error { return errors.New("not yet") },
		}},
	})
	rig.Exec(t, db, `UPDATE outbox SET created_at = created_at - INTERVAL 2 DAY,
		updated_at = updated_at - INTERVAL 2 DAY, due_at = due_at - INTERVAL 2 DAY`)

	short := through(t, db, func(statement string, _ []any, run func() error) error {
		if strings.Contains(statement, "handled_until") {
			assert.NoError(t, db.Exec(beginShortage).Error)
			defer func() { assert.NoError(t, db.Exec(endShortage).Error) }()
		}
		return run()
	})
	_, err := outbox.ApplyRetention(t.Context(), short, outbox.Retention{Dead: 24 * time.Hour})
	require.EqualValues(t, 1, rig.Count(t, db, "outbox"))
	require.Equal(t, 1461, dbconn.MySQLNumber(err))
}
