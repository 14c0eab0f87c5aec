package contender

import (
	"bytes"
	"context"
	"database/sql"
	"net"
	"sync/atomic"

	mysqldriver "github.com/go-sql-driver/mysql"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/stdlib"
	"gorm.io/driver/mysql"
	"gorm.io/driver/postgres"
	"gorm.io/gorm"
)

var emptyClaims atomic.Int64

// EmptyClaims returns how many claims of this process have found nothing. Only contenders that were
// opened with Options.Light count them. The servers' own statistics cannot tell.
func EmptyClaims() int64 { return emptyClaims.Load() }

// countingDialector returns a dialector whose connections count empty claims.
func countingDialector(o Options) (gorm.Dialector, error) {
	if !o.MySQL {
		cfg, err := pgx.ParseConfig(o.DSN)
		if err != nil {
			return nil, err
		}
		cfg.Tracer = claimTracer{}
		return postgres.New(postgres.Config{DSN: o.DSN, Conn: stdlib.OpenDB(*cfg)}), nil
	}
	cfg, err := mysqldriver.ParseDSN(o.DSN)
	if err != nil {
		return nil, err
	}
	cfg.DialFunc = dialCounting
	connector, err := mysqldriver.NewConnector(cfg)
	if err != nil {
		return nil, err
	}
	return mysql.New(mysql.Config{DSNConfig: cfg, Conn: sql.OpenDB(connector)}), nil
}

// claimTracer counts empty claims on PostgreSQL, where they are the updates that change no row.
type claimTracer struct{}

// TraceQueryStart does nothing.
func (claimTracer) TraceQueryStart(
	ctx context.Context, _ *pgx.Conn, _ pgx.TraceQueryStartData,
) context.Context {
	return ctx
}

// TraceQueryEnd counts the statement if it was an empty claim.
func (claimTracer) TraceQueryEnd(_ context.Context, _ *pgx.Conn, end pgx.TraceQueryEndData) {
	if end.CommandTag.Update() && end.CommandTag.RowsAffected() == 0 {
		emptyClaims.Add(1)
	}
}

// claimConn counts empty claims on MySQL, whose driver has no tracer. They are the transactions
// that commit after a locking read, without an update.
type claimConn struct {
	*net.TCPConn
	onlyRead bool
}

func dialCounting(ctx context.Context, _, address string) (net.Conn, error) {
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", address)
	if err != nil {
		return nil, err
	}
	return &claimConn{TCPConn: conn.(*net.TCPConn)}, nil
}

// Write sends a packet to the server.
func (c *claimConn) Write(packet []byte) (int, error) {
	switch {
	case bytes.Contains(packet, []byte("SKIP LOCKED")):
		c.onlyRead = true
	case bytes.Contains(packet, []byte("UPDATE ")):
		c.onlyRead = false
	case c.onlyRead && bytes.HasSuffix(packet, []byte("COMMIT")):
		c.onlyRead = false
		emptyClaims.Add(1)
	}
	return c.TCPConn.Write(packet)
}
