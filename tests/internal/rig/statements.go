package rig

import (
	"context"
	"sync"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/stdlib"
	"github.com/stretchr/testify/require"
	"gorm.io/driver/postgres"
	"gorm.io/gorm"
)

// StatementLog records the statements of a pool with their arguments. Its Record method is an
// [Option].
type StatementLog struct {
	mu         sync.Mutex
	statements []pgx.TraceQueryStartData
}

// Record makes a pool record its statements here.
func (l *StatementLog) Record(c *pgx.ConnConfig) { c.Tracer = l }

// TraceQueryStart implements pgx.QueryTracer.
func (l *StatementLog) TraceQueryStart(
	ctx context.Context, _ *pgx.Conn, data pgx.TraceQueryStartData,
) context.Context {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.statements = append(l.statements, data)
	return ctx
}

// TraceQueryEnd implements pgx.QueryTracer.
func (*StatementLog) TraceQueryEnd(context.Context, *pgx.Conn, pgx.TraceQueryEndData) {}

// Take returns the statements since the last Take.
func (l *StatementLog) Take() []pgx.TraceQueryStartData {
	l.mu.Lock()
	defer l.mu.Unlock()
	taken := l.statements
	l.statements = nil
	return taken
}

// BeforeStatement is a tracer that gets the text of each statement, before the statement is sent.
type BeforeStatement func(statement string)

// TraceQueryStart implements pgx.QueryTracer.
func (f BeforeStatement) TraceQueryStart(
	ctx context.Context, _ *pgx.Conn, data pgx.TraceQueryStartData,
) context.Context {
	f(data.SQL)
	return ctx
}

// TraceQueryEnd implements pgx.QueryTracer.
func (BeforeStatement) TraceQueryEnd(context.Context, *pgx.Conn, pgx.TraceQueryEndData) {}

// OpenRecorded opens a pool whose statements are recorded.
func OpenRecorded(
	t testing.TB, dsn string, cfg gorm.Config, options ...Option,
) (*gorm.DB, *StatementLog) {
	t.Helper()
	config, err := pgx.ParseConfig(dsn)
	require.NoError(t, err)
	log := &StatementLog{}
	for _, o := range append(options, log.Record) {
		o(config)
	}
	return OpenGorm(t, postgres.New(postgres.Config{Conn: stdlib.OpenDB(*config)}), cfg), log
}
