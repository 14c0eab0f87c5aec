// Package server manages the database servers that all contenders share. It creates databases for
// the measurements and reads the resource usage of a server.
package server

import (
	"context"
	"database/sql"
	"time"
)

// Engine is a kind of server.
type Engine string

// The engines that can be measured.
const (
	PostgreSQL Engine = "postgres"
	MySQL      Engine = "mysql"
	MariaDB    Engine = "mariadb"
)

// Server is a connection to a running server. Its methods are safe for concurrent use.
type Server interface {
	// CreateDatabase creates an empty database and returns its DSN.
	CreateDatabase(ctx context.Context, name string) (dsn string, err error)
	// DropDatabase deletes a database.
	DropDatabase(ctx context.Context, name string) error
	// Connect opens a pool for a DSN of this server.
	Connect(dsn string) (*sql.DB, error)
	// Behind returns a DSN that leads through the proxy that start has started for the server.
	Behind(dsn string, start StartProxy) (string, error)
	// Analyze returns a statement that updates the statistics of at least the given table.
	Analyze(table string) string
	// Usage returns the resource usage of the server and of one database.
	Usage(ctx context.Context, database string) (Usage, error)
	// AwaitExit waits until Usage includes all processes that have ended. others is the number of
	// connections that stay open.
	AwaitExit(ctx context.Context, database string, others int) error
	// Facts returns the version and the settings that influence the numbers.
	Facts(ctx context.Context) (map[string]string, error)
	// Close closes the connection.
	Close(ctx context.Context) error
}

// StartProxy starts a proxy for the server at target, and returns its address. Both are host:port.
type StartProxy func(target string) (address string, err error)

// Usage is the resource usage of the server, in total or between two calls of [Server.Usage].
type Usage struct {
	CPU          time.Duration // of all its processes
	KnowsCPU     bool
	WAL          int64 // bytes
	Statements   int64 // in one database
	Transactions int64 // in one database; up to one second late
	KnowsCalls   bool  // Statements is valid
}

// Calls returns the number of statements, or of transactions if the server does not count
// statements.
func (u Usage) Calls() int64 {
	if u.KnowsCalls {
		return u.Statements
	}
	return u.Transactions
}

// Sub returns the difference between u and an earlier usage.
func (u Usage) Sub(earlier Usage) Usage {
	u.CPU -= earlier.CPU
	u.WAL -= earlier.WAL
	u.Statements -= earlier.Statements
	u.Transactions -= earlier.Transactions
	return u
}
