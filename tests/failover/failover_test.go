package failover

import (
	"bytes"
	"context"
	"database/sql"
	"net"
	"strconv"
	"testing"
	"time"

	driver "github.com/go-sql-driver/mysql"
	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/tests/internal/proxy"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/jackc/pgx/v5/stdlib"
	"github.com/stretchr/testify/require"
	"gorm.io/driver/mysql"
	"gorm.io/driver/postgres"
	"gorm.io/gorm"
)

// engine is a server with two ways to reach it.
type engine struct {
	dsn      string
	addr     string
	open     func(dsn string) gorm.Dialector
	through  func(addr string) gorm.Dialector // by another address, a proxy's
	readOnly string                           // makes a session refuse writes
}

// eachEngine runs the test on each engine that can fail over.
func eachEngine(t *testing.T, test func(t *testing.T, e engine)) {
	t.Helper()
	t.Run("postgres", func(t *testing.T) {
		config, err := pgx.ParseConfig(rig.CreateDatabase(t))
		require.NoError(t, err)
		test(t, engine{
			dsn: config.ConnString(), addr: net.JoinHostPort(config.Host, strconv.Itoa(int(config.Port))),
			open:     postgres.Open,
			readOnly: "SET default_transaction_read_only = on",
			through: func(addr string) gorm.Dialector {
				there := config.Copy()
				rig.Through(addr)(there)
				return postgres.New(postgres.Config{Conn: stdlib.OpenDB(*there)})
			},
		})
	})
	for name, create := range map[string]func(testing.TB) string{
		"mariadb": rig.MariaDBDSN, "mysql": rig.MySQLDSN,
	} {
		t.Run(name, func(t *testing.T) {
			config, err := driver.ParseDSN(create(t))
			require.NoError(t, err)
			test(t, engine{
				dsn: config.FormatDSN(), addr: config.Addr, open: mysql.Open,
				readOnly: "SET SESSION TRANSACTION READ ONLY",
				through: func(addr string) gorm.Dialector {
					there := config.Clone()
					there.Addr = addr
					return mysql.Open(there.FormatDSN())
				},
			})
		})
	}
}

// use opens a pool with an outbox.
func use(t *testing.T, dialector gorm.Dialector) (*gorm.DB, *sql.DB) {
	t.Helper()
	db := rig.OpenGorm(t, dialector, gorm.Config{})
	require.NoError(t, db.Use(outbox.Plugin{}))
	pool, err := db.DB()
	require.NoError(t, err)
	return db, pool
}

// hold opens connections at the same time, lets each do something, and leaves them idle in the pool.
func hold(t *testing.T, pool *sql.DB, sessions int, each func(*sql.Conn) error) {
	t.Helper()
	pool.SetMaxIdleConns(sessions)
	held := make([]*sql.Conn, sessions)
	for i := range held {
		conn, err := pool.Conn(t.Context())
		require.NoError(t, err)
		require.NoError(t, each(conn))
		held[i] = conn
	}
	for _, conn := range held {
		require.NoError(t, conn.Close())
	}
}

// deliver enqueues a message through one pool, and waits until the worker of another has sent it.
func deliver(t *testing.T, app, db *gorm.DB) {
	t.Helper()
	mail := &rig.Mailbox{}
	p, err := outbox.NewProcessor(db, outbox.ProcessorConfig{
		Transports:   map[string]outbox.Transport{"email": mail},
		PollInterval: 50 * time.Millisecond, Lease: 5 * time.Second, Timeout: time.Second,
	})
	require.NoError(t, err)
	ctx, stop := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- p.Run(ctx) }()
	rig.Enqueue(t, app, rig.Mail("x"))
	rig.Await(t, "the message is sent", func() bool { return len(mail.Types()) == 1 })
	stop()
	require.NoError(t, rig.Wait(t, "the worker ends", ended))
}

// The old primary has become a standby, and its sessions survive. The pool would hand them out again.
func TestSessionsThatBecameReadOnlyAreLeft(t *testing.T) {
	eachEngine(t, func(t *testing.T, e engine) {
		app, _ := use(t, e.open(e.dsn))
		db, pool := use(t, e.open(e.dsn))
		hold(t, pool, 8, func(conn *sql.Conn) error {
			_, err := conn.ExecContext(t.Context(), e.readOnly)
			return err
		})
		deliver(t, app, db)
	})
}

// A pgxpool below GORM keeps the sessions itself.
func TestSessionsOfAPgxpoolAreLeft(t *testing.T) {
	dsn := rig.CreateDatabase(t)
	app, _ := use(t, postgres.Open(dsn))
	inner, err := pgxpool.New(t.Context(), dsn+"&pool_max_conns=8")
	require.NoError(t, err)
	t.Cleanup(inner.Close)
	db, _ := use(t, postgres.New(postgres.Config{Conn: stdlib.OpenDBFromPool(inner)}))
	held := make([]*pgxpool.Conn, 8)
	for i := range held {
		held[i], err = inner.Acquire(t.Context())
		require.NoError(t, err)
		_, err = held[i].Exec(t.Context(), "SET default_transaction_read_only = on")
		require.NoError(t, err)
	}
	for _, conn := range held {
		conn.Release()
	}
	deliver(t, app, db)
}

// A firewall has forgotten the idle connections. Trying one after the other would take minutes.
func TestConnectionsThatDoNotAnswerAreLeft(t *testing.T) {
	eachEngine(t, func(t *testing.T, e engine) {
		network, err := proxy.New(e.addr)
		require.NoError(t, err)
		t.Cleanup(network.Close)
		app, _ := use(t, e.open(e.dsn))
		db, pool := use(t, e.through(network.Addr()))
		hold(t, pool, 60, func(conn *sql.Conn) error { return conn.PingContext(t.Context()) })
		network.Strand()
		deliver(t, app, db)
	})
}

// The host of a worker vanishes during a claim, and the server does not notice.
func TestTheLocksOfAVanishedWorkerEnd(t *testing.T) {
	eachEngine(t, func(t *testing.T, e engine) {
		t.Parallel()
		network, err := proxy.New(e.addr)
		require.NoError(t, err)
		t.Cleanup(network.Close)
		app, _ := use(t, e.open(e.dsn))
		db, _ := use(t, e.through(network.Addr()))
		rig.Enqueue(t, app, rig.Mail("x"))
		p, err := outbox.NewProcessor(db, outbox.ProcessorConfig{
			Transports: map[string]outbox.Transport{"email": &rig.Mailbox{}},
			Lease:      5 * time.Second, Timeout: time.Second,
		})
		require.NoError(t, err)
		network.OnClient(func(request []byte) {
			if bytes.Contains(request, []byte("lease_token = ")) { // after MySQL has locked the record
				network.Strand()
			}
		})
		require.NotZero(t, p.ProcessOnce(t.Context()).Errors)
		rig.Await(t, "another worker sends it", func() bool { return rig.Drain(t, app, &rig.Mailbox{}).Sent == 1 })
	})
}

func TestTheApplicationKeepsItsWaitTimeout(t *testing.T) {
	for name, create := range map[string]func(testing.TB) string{
		"mariadb": rig.MariaDBDSN, "mysql": rig.MySQLDSN,
	} {
		t.Run(name, func(t *testing.T) {
			db, pool := use(t, mysql.Open(create(t)))
			pool.SetMaxOpenConns(1)
			require.NoError(t, db.Exec("SET SESSION wait_timeout = 1234").Error)
			rig.Enqueue(t, db, rig.Mail("x"))
			require.Equal(t, 1, rig.Drain(t, db, &rig.Mailbox{}).Sent)
			require.Equal(t, 1234, rig.Scalar[int](t, db, "SELECT @@session.wait_timeout"))
		})
	}
}
