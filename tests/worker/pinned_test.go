package worker

import (
	"database/sql"
	"slices"
	"testing"

	"github.com/glebarez/sqlite"
	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/driver/mysql"
	"gorm.io/driver/postgres"
	"gorm.io/gorm"
	"gorm.io/gorm/logger"
)

// These are an application's wrappers, such as those that trace statements.
type (
	wrappedPool struct{ gorm.ConnPool }
	wrappedConn struct{ *sql.Conn }
	wrappedDB   struct{ *sql.DB }
)

// openOn opens GORM with the engine of db on a pool, and installs the outbox.
func openOn(t *testing.T, db *gorm.DB, pool gorm.ConnPool, cfg gorm.Config) *gorm.DB {
	cfg.Logger, cfg.DisableAutomaticPing = logger.Discard, true
	opened, err := gorm.Open(map[string]gorm.Dialector{
		"postgres": postgres.New(postgres.Config{Conn: pool}),
		"mysql":    mysql.New(mysql.Config{Conn: pool}),
		"sqlite":   &sqlite.Dialector{Conn: pool},
	}[db.Name()], &cfg)
	require.NoError(t, err)
	require.NoError(t, opened.Use(outbox.Plugin{SkipMigrate: true}))
	return opened
}

func TestAProcessorRefusesASingleConnection(t *testing.T) {
	t.Parallel()
	rig.EachEngine(t, gorm.Config{}, func(t *testing.T, db *gorm.DB) {
		refuses := func(name string, db *gorm.DB) {
			_, err := outbox.NewProcessor(db, outbox.ProcessorConfig{Transports: rig.Only(rig.Accept)})
			require.ErrorIs(t, err, outbox.ErrInvalid, name)
			require.ErrorContains(t, err, "a single connection; pass one on a pool", name)
		}
		require.NoError(t, db.Connection(func(pinned *gorm.DB) error {
			refuses("Connection", pinned)
			refuses("a session", pinned.WithContext(t.Context()).Session(&gorm.Session{NewDB: true}))
			conn := pinned.Statement.ConnPool.(*sql.Conn)
			refuses("gorm.Open", openOn(t, db, conn, gorm.Config{}))
			refuses("PrepareStmt", openOn(t, db, conn, gorm.Config{PrepareStmt: true}))
			refuses("a wrapped pool", openOn(t, db, &wrappedPool{conn}, gorm.Config{}))
			refuses("a wrapped connection", openOn(t, db, &wrappedConn{conn}, gorm.Config{}))
			return nil
		}))
	})
}

func TestAPoolOfOneConnectionDeliversWhatAPinnedOneHasEnqueued(t *testing.T) {
	t.Parallel()
	rig.EachEngine(t, gorm.Config{}, func(t *testing.T, db *gorm.DB) {
		pool, err := db.DB()
		require.NoError(t, err)
		pool.SetMaxOpenConns(1)
		for _, worker := range []*gorm.DB{db, openOn(t, db, &wrappedDB{pool}, gorm.Config{})} {
			require.NoError(t, db.Connection(func(pinned *gorm.DB) error {
				rig.Enqueue(t, pinned, slices.Repeat([]outbox.Message{{Topic: rig.Orders}}, 200)...)
				return outbox.Migrate(pinned)
			}))
			var box rig.Mailbox
			p, err := outbox.NewProcessor(worker, outbox.ProcessorConfig{Transports: rig.Only(box.Send)})
			require.NoError(t, err)
			summary := p.ProcessAll(t.Context())
			require.NoError(t, summary.Err())
			require.Equal(t, 200, summary.Sent)
			require.Len(t, box.Deliveries(), 200)
		}
	})
}
