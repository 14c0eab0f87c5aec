package worker

import (
	"bytes"
	"context"
	"errors"
	"log"
	"log/slog"
	"path/filepath"
	"strings"
	"testing"

	"github.com/glebarez/sqlite"
	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/outboxtest/sqlitetest"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

// defaultLog runs do and returns what the default logger receives at any level.
func defaultLog(do func()) string {
	var text bytes.Buffer
	earlier, writer, flags := slog.Default(), log.Writer(), log.Flags()
	defer func() {
		slog.SetDefault(earlier)
		log.SetOutput(writer)
		log.SetFlags(flags)
	}()
	slog.SetDefault(slog.New(slog.NewTextHandler(&text, &slog.HandlerOptions{Level: slog.LevelDebug})))
	do()
	return text.String()
}

func TestFailuresAreLoggedByDefault(t *testing.T) {
	db := sqlitetest.Open(t)
	round := func(logger *slog.Logger, answer error) string {
		require.NoError(t, enqueueOrder(db, "placed", func() error { return nil }))
		return defaultLog(func() {
			p, err := outbox.NewProcessor(db, outbox.ProcessorConfig{
				Logger: logger, Transports: map[string]outbox.Transport{"orders": outbox.TransportFunc(
					func(context.Context, outbox.Delivery) (string, error) { return "", answer },
				)},
			})
			require.NoError(t, err)
			require.Equal(t, 1, p.ProcessOnce(t.Context()).Claimed)
		})
	}
	down := errors.New("down")
	require.Contains(t, round(nil, down), `level=WARN msg="outbox: delivery failed; will retry"`)
	require.Empty(t, round(nil, nil), "it says nothing of successes")
	require.Empty(t, round(slog.New(slog.DiscardHandler), down))
}

func TestAWarningWithoutWAL(t *testing.T) {
	file := "file:" + filepath.Join(t.TempDir(), "app.db")
	for dsn, warnings := range map[string]int{
		file + "1": 1, file + "2?_pragma=journal_mode(WAL)": 0, ":memory:": 0,
		"file:/wal?vfs=memdb": 0,
	} {
		db, err := gorm.Open(sqlite.Open(dsn), &gorm.Config{})
		require.NoError(t, err)
		pool, err := db.DB()
		require.NoError(t, err)
		pool.SetMaxOpenConns(1)
		require.NoError(t, db.Use(outbox.Plugin{}))
		text := defaultLog(func() {
			_, err := outbox.NewProcessor(db, outbox.ProcessorConfig{
				Transports: map[string]outbox.Transport{
					"orders": outbox.Handle(func(context.Context, any, outbox.Delivery) error { return nil }),
				},
			})
			require.NoError(t, err)
		})
		require.Equal(t, warnings, strings.Count(text, "run: PRAGMA journal_mode = WAL"), dsn+text)
		require.NoError(t, pool.Close())
	}
}
