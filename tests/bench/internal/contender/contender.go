// Package contender contains everything that is measured, with a common interface: this library,
// similar libraries, and hand-written limits of the database.
package contender

import (
	"context"
	"slices"
	"strings"
)

// Contender stores messages in a database and delivers them. Each message is identified by a
// number. See [Payload].
type Contender interface {
	// Setup creates the schema in an empty database, including the table of the app.
	Setup(ctx context.Context) error
	// EnqueueTx commits a row of the app and message n in one transaction.
	EnqueueTx(ctx context.Context, n int) error
	// Bulk commits the messages from ≤ n < to in one transaction.
	Bulk(ctx context.Context, from, to int) error
	// Drain delivers messages until ctx ends. It returns when all handled messages are recorded.
	Drain(ctx context.Context, w Work) error
	// Store describes where the messages are stored. The checks use it.
	Store() Store
	// Close releases the resources of the contender.
	Close()
}

// Backgrounder is a contender that can be measured in a table with other rows.
type Backgrounder interface {
	// Background adds the given number of rows of a kind. It is called before any message is
	// enqueued.
	Background(ctx context.Context, kind Background, rows int) error
}

// Background is a kind of other rows in the table.
type Background string

// Kinds of other rows.
const (
	SentRows   Background = "sent"   // finished and kept
	FutureRows Background = "future" // due within weeks
	OtherRows  Background = "other"  // due, but of a topic without a worker

	// ScheduledRows are due tomorrow, and spread over the contender's topics. If it uses ordering
	// keys, each row has a key of its own. Only this library supports them.
	ScheduledRows Background = "scheduled"
)

// Work configures a drain.
type Work struct {
	// Handle handles a message. It is called from many goroutines at once.
	Handle func(ctx context.Context, payload []byte)
	// Concurrency is the number of simultaneous handlers. Zero means the default of the contender.
	Concurrency int
	// Topics is the number of topics. Only the first one has messages.
	Topics int
	// Finished reports whether every message has been handled.
	Finished func() bool
}

// Store describes in SQL how a contender stores messages.
type Store struct {
	Table    string
	Number   string // expression for the number of the message
	Finished string // condition for messages that are delivered and kept
}

// Options holds the arguments of Definition.Open.
type Options struct {
	DSN   string
	MySQL bool // the server is MySQL or MariaDB, not PostgreSQL
	Conns int  // largest number of simultaneous transactions
	Light bool // transactions write no row of the app, and [EmptyClaims] are counted
}

// Definition describes a contender and opens it.
type Definition struct {
	Name  string
	About string
	Cases []string // prefixes of the cases that it takes part in
	Open  func(ctx context.Context, o Options) (Contender, error)

	// Before is an earlier build of the harness, which runs the contender. Empty: this one does.
	Before string
}

// Ours reports whether the contender is this library.
func (d Definition) Ours() bool {
	return slices.ContainsFunc(outboxes, func(o Definition) bool { return o.Name == d.Name })
}

// In reports whether the contender takes part in a case.
func (d Definition) In(name string) bool {
	return slices.ContainsFunc(d.Cases, func(prefix string) bool {
		return strings.HasPrefix(name, prefix)
	})
}

// All returns the contenders in the order of the tables.
func All() []Definition {
	return slices.Concat(outboxes, limits, mysqlLimits, rivers, gues, watermills, plain)
}

// Find returns the contender with the given name.
func Find(name string) (Definition, bool) {
	all := All()
	i := slices.IndexFunc(all, func(d Definition) bool { return d.Name == name })
	if i < 0 {
		return Definition{}, false
	}
	return all[i], true
}
