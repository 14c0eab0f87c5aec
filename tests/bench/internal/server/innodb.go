package server

import (
	"context"
	"database/sql"
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/go-sql-driver/mysql"
)

// InnoDB is a connection to a running server of MySQL or MariaDB on this machine.
type InnoDB struct {
	config *mysql.Config
	db     *sql.DB
	pid    int // zero: unknown
}

// OpenInnoDB connects to the server. The user must be allowed to create databases.
func OpenInnoDB(ctx context.Context, dsn string) (*InnoDB, error) {
	config, err := mysql.ParseDSN(dsn)
	if err != nil {
		return nil, fmt.Errorf("server: %w", err)
	}
	s := &InnoDB{config: config}
	if s.db, err = s.Connect(dsn); err != nil {
		return nil, fmt.Errorf("server: %w", err)
	}
	var file string
	if err := s.db.QueryRowContext(ctx, "SELECT @@pid_file").Scan(&file); err != nil {
		_ = s.db.Close() // the first error counts
		return nil, fmt.Errorf("server: %w", err)
	}
	if text, err := os.ReadFile(file); err == nil {
		s.pid, _ = strconv.Atoi(strings.TrimSpace(string(text))) // without it, no CPU time
	}
	return s, nil
}

// Close closes the connection.
func (s *InnoDB) Close(context.Context) error { return s.db.Close() }

// CreateDatabase creates an empty database and returns its DSN.
func (s *InnoDB) CreateDatabase(ctx context.Context, name string) (string, error) {
	_, err := s.db.ExecContext(ctx, "CREATE DATABASE "+name+" CHARACTER SET utf8mb4")
	config := s.config.Clone()
	config.DBName = name
	return config.FormatDSN(), err
}

// DropDatabase deletes a database.
func (s *InnoDB) DropDatabase(ctx context.Context, name string) error {
	_, err := s.db.ExecContext(ctx, "DROP DATABASE IF EXISTS "+name)
	return err
}

// Connect opens a pool for a DSN of this server.
func (*InnoDB) Connect(dsn string) (*sql.DB, error) { return sql.Open("mysql", dsn) }

// Behind returns a DSN that leads through the proxy that start has started for the server.
func (*InnoDB) Behind(dsn string, start StartProxy) (string, error) {
	config, err := mysql.ParseDSN(dsn)
	if err != nil {
		return "", err
	}
	config.Addr, err = start(config.Addr)
	return config.FormatDSN(), err
}

// Analyze returns the statement that updates the statistics of a table.
func (*InnoDB) Analyze(table string) string { return "ANALYZE TABLE " + table }

// Usage returns the resource usage of the whole server. WAL is the redo log, without the binary
// log.
func (s *InnoDB) Usage(ctx context.Context, _ string) (Usage, error) {
	status, err := s.show(ctx, "GLOBAL STATUS", "Questions", "Innodb_os_log_written")
	u := Usage{KnowsCalls: true}
	u.Statements, _ = strconv.ParseInt(status["Questions"], 10, 64) // always numbers
	u.WAL, _ = strconv.ParseInt(status["Innodb_os_log_written"], 10, 64)
	if process, ok := readStat(s.pid); ok {
		u.CPU, u.KnowsCPU = time.Duration(process.own)*tick, true
	}
	return u, err
}

// AwaitExit returns at once, because the server counts each statement when it arrives.
func (*InnoDB) AwaitExit(context.Context, string, int) error { return nil }

// Facts returns the version and the settings that influence the numbers.
func (s *InnoDB) Facts(ctx context.Context) (map[string]string, error) {
	facts, err := s.show(ctx, "GLOBAL VARIABLES", "version", "innodb_buffer_pool_size",
		"innodb_flush_log_at_trx_commit", "log_bin", "sync_binlog")
	// Remove the version of the operating system's package.
	facts["version"], _, _ = strings.Cut(facts["version"], "-")
	return facts, err
}

// show returns variables of the server by name.
func (s *InnoDB) show(
	ctx context.Context, kind string, names ...string,
) (map[string]string, error) {
	found := map[string]string{}
	rows, err := s.db.QueryContext(ctx,
		"SHOW "+kind+" WHERE Variable_name IN ('"+strings.Join(names, "', '")+"')")
	if err != nil {
		return found, fmt.Errorf("server: %w", err)
	}
	defer rows.Close()
	for rows.Next() {
		var name, value string
		if err := rows.Scan(&name, &value); err != nil {
			return found, fmt.Errorf("server: %w", err)
		}
		found[name] = value
	}
	return found, rows.Err()
}
