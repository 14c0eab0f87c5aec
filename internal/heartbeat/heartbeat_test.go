package heartbeat

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gorm-outbox/outbox/internal/store"
	"github.com/stretchr/testify/require"
	"gorm.io/driver/postgres"
	"gorm.io/gorm"
)

// unreachable is a server to which no connection is ever made.
type unreachable struct{}

func (unreachable) Driver() driver.Driver { return nil }

func (unreachable) Connect(ctx context.Context) (driver.Conn, error) {
	<-ctx.Done()
	return nil, ctx.Err()
}

func TestTheCheckOfAJobsConnectionsEndsWithItsContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		pool := sql.OpenDB(unreachable{})
		defer pool.Close()
		db, err := gorm.Open(postgres.New(postgres.Config{Conn: pool}), &gorm.Config{DisableAutomaticPing: true})
		require.NoError(t, err)
		s, err := store.New("postgres", store.Options{Table: "outbox"})
		require.NoError(t, err)
		const limit = beatTimeout + time.Second/2
		ctx, cancel := context.WithTimeout(t.Context(), limit)
		defer cancel()
		began := time.Now()
		New(s, db, Processor{Logger: slog.New(slog.DiscardHandler)}).StartJob(ctx)()
		require.Equal(t, limit, time.Since(began))
	})
}
