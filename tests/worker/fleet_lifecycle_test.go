package worker

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/outboxtest"
	"github.com/gorm-outbox/outbox/outboxtest/sqlitetest"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

// A processor can end slowly, for example because its database is away.
func TestAFleetStartsWhileAnotherDatabaseEnds(t *testing.T) {
	databases := map[string]*gorm.DB{}
	for _, name := range []string{"old", "new"} {
		databases[name] = sqlitetest.Open(t)
		require.NoError(t, enqueueOrder(databases[name], name, func() error { return nil }))
	}
	var listed atomic.Value
	listed.Store("old")
	started := make(chan outbox.Delivery, 2)
	finish := make(chan struct{})
	fleet := &outbox.Fleet{
		List:    func(context.Context) ([]string, error) { return []string{listed.Load().(string)}, nil },
		Open:    func(_ context.Context, name string) (*gorm.DB, error) { return databases[name], nil },
		Refresh: 10 * time.Millisecond,
		Processor: outbox.ProcessorConfig{Transports: map[string]outbox.Transport{
			"orders": outbox.TransportFunc(func(_ context.Context, d outbox.Delivery) (string, error) {
				started <- d
				<-finish
				return "", nil
			}),
		}},
	}
	log := defaultLog(func() {
		ctx, end := context.WithCancel(t.Context())
		ended := make(chan error)
		go func() { ended <- fleet.Run(ctx) }()
		requireDelivery(t, started, "old")
		listed.Store("new")
		requireDelivery(t, started, "new")
		end()
		close(finish)
		require.NoError(t, <-ended)
	})
	require.Empty(t, log, "the default logger has only warnings")
	require.Empty(t, fleet.Totals())
}

// Open does not return while a database is away, and each error may quote a DSN.
func TestAFleetServesTheOthersWhileADatabaseIsAway(t *testing.T) {
	db, bare := sqlitetest.Open(t), sqlitetest.OpenEmpty(t)
	require.NoError(t, enqueueOrder(db, "new", func() error { return nil }))
	refused := errors.New("cannot connect to user:secret@host")
	var lists, opens atomic.Int32
	started := make(chan outbox.Delivery, 1)
	fleet := &outbox.Fleet{
		List: func(context.Context) ([]string, error) {
			switch lists.Add(1) {
			case 1:
				return []string{"away", "bare"}, nil
			case 2:
				return nil, refused
			default:
				return []string{"away", "bare", "new"}, nil
			}
		},
		Open: func(ctx context.Context, name string) (*gorm.DB, error) {
			switch name {
			case "away":
				opens.Add(1)
				<-ctx.Done()
				return nil, ctx.Err()
			case "bare":
				return bare, nil
			}
			return db, nil
		},
		Refresh: time.Millisecond,
		Processor: outbox.ProcessorConfig{Transports: map[string]outbox.Transport{
			"orders": outbox.TransportFunc(func(_ context.Context, d outbox.Delivery) (string, error) {
				started <- d
				return "", nil
			}),
		}},
	}
	log := defaultLog(func() {
		ctx, end := context.WithCancel(t.Context())
		ended := make(chan error)
		go func() { ended <- fleet.Run(ctx) }()
		requireDelivery(t, started, "new")
		require.Len(t, fleet.Totals(), 1)
		end()
		require.NoError(t, <-ended)
	})
	require.EqualValues(t, 1, opens.Load(), "one Open at a time for each database")
	require.Contains(t, log, "cannot list databases")
	require.Contains(t, log, "call db.Use")
	require.NotContains(t, log, "secret")
}

func TestAFleetEndsWhileOpenWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		silent := make(chan struct{})
		defer close(silent)
		fleet := &outbox.Fleet{
			List:      func(context.Context) ([]string, error) { return []string{"eu"}, nil },
			Open:      func(context.Context, string) (*gorm.DB, error) { <-silent; return nil, context.Canceled },
			Processor: outbox.ProcessorConfig{Transports: map[string]outbox.Transport{"email": outboxtest.NewRecorder()}},
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		require.NoError(t, fleet.Run(ctx))
	})
}

func TestAFleetOpensNothingAfterItsContextHasEnded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, end := context.WithCancel(t.Context())
		var opens atomic.Int32
		fleet := &outbox.Fleet{
			List: func(context.Context) ([]string, error) {
				end()
				return []string{"shop"}, nil
			},
			Open: func(ctx context.Context, _ string) (*gorm.DB, error) {
				opens.Add(1)
				return nil, ctx.Err()
			},
			Processor: outbox.ProcessorConfig{Transports: map[string]outbox.Transport{
				"orders": outbox.TransportFunc(func(context.Context, outbox.Delivery) (string, error) { return "", nil }),
			}},
		}
		require.NoError(t, fleet.Run(ctx))
		synctest.Wait()
		require.Zero(t, opens.Load())
	})
}
