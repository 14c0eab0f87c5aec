// Package trial takes single measurements. Each has its own database and its own processes. The
// processes run this same program, so the CPU time and memory of a contender are those of its
// process.
package trial

import (
	"time"
)

// Role is the kind of work of a child process.
type Role string

// Roles of child processes.
const (
	Prepare Role = "prepare" // create the schema, other rows and messages
	Enqueue Role = "enqueue" // run transactions with one message as fast as possible
	Bulk    Role = "bulk"    // run transactions with many messages
	Produce Role = "produce" // run transactions with one message at random times, at a given rate
	Drain   Role = "drain"   // deliver all messages
	Live    Role = "live"    // run transactions with one message, and deliver the messages meanwhile
	Idle    Role = "idle"    // run a worker without messages
)

// Task describes the work of a child process. Only the fields for its role are set.
type Task struct {
	Role      Role
	Contender string
	DSN       string
	MySQL     bool   // the server is MySQL or MariaDB
	Ledger    string // path; empty if nothing is delivered

	Setup      bool   // Prepare: create the schema first
	Background string // Prepare: the kind of other rows
	Rows       int    // Prepare: the number of other rows
	From, To   int    // Prepare, Bulk, Produce, Live: the messages, From ≤ n < To

	Settle     time.Duration // Produce, Idle, Live: time before the measurement
	Goroutines int           // Enqueue, Live
	Period     time.Duration // Enqueue, Idle, Live: duration of the measurement
	Rate       float64       // Produce, Live: transactions per second; Live: zero is full speed
	Light      bool          // Live: see contender.Options; the table is not analyzed again
	CatchUp    bool          // Live: let the worker deliver the warm-up, and then Settle again

	Until       int           // Drain: stop when the ledger has this many handled messages
	Limit       time.Duration // Drain: stop after this time; Live: the same for what is left
	Concurrency int           // Drain: simultaneous handlers; zero: the contender's default
	Handler     time.Duration // Drain: duration of each handler call
	Provider    bool          // Drain: handler calls take their SendTime instead
	Topics      int           // Drain, Idle
	Timed       bool          // Drain: record when each message reaches its handler
}

// Result is the result of a child process.
type Result struct {
	Count   int           // transactions or messages; zero for a drain, which the ledger counts
	Total   int           // Enqueue, Live: transactions including those before the measurement
	Began   int64         // start of the measurement, Unix time in nanoseconds
	Ended   int64         // end of the measurement, Unix time in nanoseconds
	CPU     time.Duration // of the process during the measurement
	Mallocs uint64        // number of allocations
	Bytes   uint64        // allocated bytes
	P50     time.Duration // Enqueue: duration of the transactions; Live: from commit to handler
	P99     time.Duration
	Error   string // the reason if there is no result

	EmptyClaims int64 // with Task.Light: claims that have found nothing
}

// BulkSize is the number of messages in a bulk transaction.
const BulkSize = 1000
