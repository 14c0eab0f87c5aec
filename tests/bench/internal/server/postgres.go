package server

import (
	"cmp"
	"context"
	"database/sql"
	"fmt"
	"net"
	"net/url"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"
	_ "github.com/jackc/pgx/v5/stdlib" // the driver of Connect
)

// Postgres is a connection to a running PostgreSQL server.
type Postgres struct {
	dsn string // of the administrative database, in which nothing is measured

	mu         sync.Mutex // protects conn
	conn       *pgx.Conn
	postmaster int  // process id; 0 if the server runs on another machine
	statements bool // pg_stat_statements is available
}

// OpenPostgres connects to the server. The user must be allowed to create databases. A superuser
// can also read the CPU time of a server on this machine.
func OpenPostgres(ctx context.Context, dsn string) (*Postgres, error) {
	conn, err := pgx.Connect(ctx, dsn)
	if err != nil {
		return nil, fmt.Errorf("server: %w", err)
	}
	s := &Postgres{dsn: dsn, conn: conn}
	var file string
	if conn.QueryRow(ctx, "SELECT pg_read_file('postmaster.pid')").Scan(&file) == nil {
		first, _, _ := strings.Cut(file, "\n")
		if pid, err := strconv.Atoi(first); err == nil && isPostmaster(pid) {
			s.postmaster = pid
		}
	}
	if _, err := conn.Exec(ctx, "CREATE EXTENSION IF NOT EXISTS pg_stat_statements"); err == nil {
		// This query fails if the extension is not preloaded.
		_, err = conn.Exec(ctx, "SELECT count(*) FROM pg_stat_statements")
		s.statements = err == nil
	}
	return s, nil
}

// Close closes the connection.
func (s *Postgres) Close(ctx context.Context) error { return s.conn.Close(ctx) }

// CreateDatabase creates an empty database and returns its DSN. It runs a checkpoint first, so that
// every measurement starts with the same amount of unwritten data.
func (s *Postgres) CreateDatabase(ctx context.Context, name string) (string, error) {
	for _, statement := range []string{
		"CHECKPOINT", "DROP DATABASE IF EXISTS " + name, "CREATE DATABASE " + name,
	} {
		if err := s.exec(ctx, statement); err != nil {
			return "", err
		}
	}
	u, err := url.Parse(s.dsn)
	if err != nil || u.Scheme == "" {
		return "", fmt.Errorf(
			"server: the DSN must be a URL, postgres://user@host:port/database: %w", err,
		)
	}
	u.Path = "/" + name
	return u.String(), nil
}

// DropDatabase deletes a database and ends the connections to it.
func (s *Postgres) DropDatabase(ctx context.Context, name string) error {
	return s.exec(ctx, "DROP DATABASE IF EXISTS "+name+" WITH (FORCE)")
}

func (s *Postgres) exec(ctx context.Context, statement string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if _, err := s.conn.Exec(ctx, statement); err != nil {
		return fmt.Errorf("server: %q: %w", statement, err)
	}
	return nil
}

// Usage returns the resource usage of the server and of one database.
func (s *Postgres) Usage(ctx context.Context, database string) (Usage, error) {
	u := Usage{KnowsCalls: s.statements}
	calls := "0"
	if s.statements {
		calls = "(SELECT coalesce(sum(calls), 0)::bigint FROM pg_stat_statements " +
			"WHERE dbid = d.oid)"
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	err := s.conn.QueryRow(ctx, `
SELECT (pg_current_wal_lsn() - '0/0')::bigint, `+calls+`, pg_stat_get_db_xact_commit(d.oid) + pg_stat_get_db_xact_rollback(d.oid)
FROM pg_database AS d WHERE d.datname = $1`, database).Scan(&u.WAL, &u.Statements, &u.Transactions)
	if err != nil {
		return u, fmt.Errorf("server: read the resource usage: %w", err)
	}
	if s.postmaster != 0 {
		u.CPU, u.KnowsCPU = cpuTime(s.postmaster)
	}
	return u, nil
}

// AwaitExit waits until a database has at most the given number of connections. Processes that have
// ended have then reported all their transactions.
func (s *Postgres) AwaitExit(ctx context.Context, database string, others int) error {
	const look = 10 * time.Millisecond
	tick := time.NewTicker(look)
	defer tick.Stop()
	for {
		var connected int
		s.mu.Lock()
		err := s.conn.QueryRow(ctx,
			"SELECT count(*) FROM pg_stat_activity "+
				"WHERE datname = $1 AND backend_type = 'client backend'",
			database).Scan(&connected)
		s.mu.Unlock()
		if err != nil || connected <= others {
			return err
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// Facts returns the version and the settings that influence the numbers.
func (s *Postgres) Facts(ctx context.Context) (map[string]string, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	rows, err := s.conn.Query(ctx, `
SELECT name, current_setting(name) FROM pg_settings WHERE name = ANY($1)`, []string{
		"server_version", "shared_buffers", "fsync", "synchronous_commit", "full_page_writes",
		"autovacuum",
		"max_wal_size", "checkpoint_timeout", "shared_preload_libraries",
	})
	if err != nil {
		return nil, fmt.Errorf("server: read the settings: %w", err)
	}
	facts := map[string]string{}
	var name, value string
	_, err = pgx.ForEachRow(rows, []any{&name, &value}, func() error {
		facts[name] = value
		return nil
	})
	// Remove the version of the operating system's package.
	facts["server_version"], _, _ = strings.Cut(facts["server_version"], " ")
	return facts, err
}

// Connect opens a pool for a DSN of this server.
func (*Postgres) Connect(dsn string) (*sql.DB, error) { return sql.Open("pgx", dsn) }

// Analyze returns the statement that updates the statistics of a database.
func (*Postgres) Analyze(string) string { return "ANALYZE" }

// Behind returns a DSN that leads through the proxy that start has started for the server.
func (*Postgres) Behind(dsn string, start StartProxy) (string, error) {
	u, err := url.Parse(dsn)
	if err != nil {
		return "", err
	}
	u.Host, err = start(net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), "5432")))
	return u.String(), err
}
