package trial

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync/atomic"
	"time"

	"github.com/gorm-outbox/outbox/tests/bench/internal/contender"
	"github.com/gorm-outbox/outbox/tests/bench/internal/ledger"
	"github.com/gorm-outbox/outbox/tests/bench/internal/network"
	"github.com/gorm-outbox/outbox/tests/bench/internal/server"
	"github.com/jackc/pgx/v5"
)

// patience is the time limit for [Session.Run].
const patience = 10 * time.Minute

// Session is one measurement of one contender. It has its own database.
type Session struct {
	Contender string
	Ledger    *ledger.Ledger // nil until OpenLedger

	program  string // runs the tasks
	server   server.Server
	mysql    bool
	database string
	dsn      string
	remote   string         // the DSN of measured processes, which may lead through the proxy
	proxy    *network.Proxy // nil: none
	dir      string
	conn     *sql.DB // one connection to the measured database; idle during measurements
	store    contender.Store

	connections int // number of connections of this process to the measured database
}

var databases atomic.Int64

// Start creates a database for a contender and returns its session. delay is added to each round
// trip of the measured processes.
func Start(
	ctx context.Context, s server.Server, c contender.Definition, delay time.Duration,
) (_ *Session, err error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	session := &Session{
		Contender: c.Name, program: cmp.Or(c.Before, self), server: s,
		database: fmt.Sprintf("bench_%d_%d", os.Getpid(), databases.Add(1)),
	}
	_, session.mysql = s.(*server.InnoDB)
	defer func() {
		if err != nil {
			err = errors.Join(err, session.Close())
		}
	}()
	if session.dsn, err = s.CreateDatabase(ctx, session.database); err != nil {
		return nil, err
	}
	if session.dir, err = os.MkdirTemp("", "outbox-bench-"); err != nil {
		return nil, err
	}
	if session.conn, err = s.Connect(session.dsn); err != nil {
		return nil, err
	}
	if err := errors.Join(session.conn.PingContext(ctx), session.delay(delay)); err != nil {
		return nil, err
	}
	opened, err := c.Open(ctx, contender.Options{DSN: session.dsn, MySQL: session.mysql, Conns: 1})
	if err != nil {
		return nil, err
	}
	defer opened.Close()
	session.connections++
	session.store = opened.Store()
	return session, nil
}

// delay puts a proxy between the measured processes and the server, unless d is zero.
func (s *Session) delay(d time.Duration) (err error) {
	if s.remote = s.dsn; d == 0 {
		return nil
	}
	s.remote, err = s.server.Behind(s.dsn, func(target string) (_ string, err error) {
		if s.proxy, err = network.Start(target, d); err != nil {
			return "", err
		}
		return s.proxy.Addr(), nil
	})
	return err
}

// Close deletes the database and the files.
func (s *Session) Close() error {
	ctx := context.Background() // clean up after an interrupt as well
	var err error
	if s.Ledger != nil {
		err = s.Ledger.Close()
	}
	if s.conn != nil {
		err = errors.Join(err, s.conn.Close())
	}
	if s.proxy != nil {
		s.proxy.Close()
	}
	return errors.Join(err, s.server.DropDatabase(ctx, s.database), os.RemoveAll(s.dir))
}

// OpenLedger creates the ledger for messages with numbers below size. It replaces an earlier one.
func (s *Session) OpenLedger(size int) (err error) {
	if s.Ledger != nil {
		if err := errors.Join(s.Ledger.Close(), os.Remove(s.ledgerPath())); err != nil {
			return err
		}
	}
	s.Ledger, err = ledger.Create(s.ledgerPath(), size)
	return err
}

func (s *Session) ledgerPath() string { return filepath.Join(s.dir, "ledger") }

// Exec executes a statement in the measured database.
func (s *Session) Exec(ctx context.Context, statement string) error {
	_, err := s.conn.ExecContext(ctx, statement)
	return err
}

// Analyze updates the statistics of the query planner, as the server does by itself in production.
func (s *Session) Analyze(ctx context.Context) error {
	return s.Exec(ctx, s.server.Analyze(cmp.Or(s.store.Table, "orders")))
}

// Rest leaves the table as it is after a quiet hour: vacuumed and analyzed. From then on, only
// Analyze changes its statistics.
func (s *Session) Rest(ctx context.Context) error {
	alter := "ALTER TABLE " + s.store.Table
	if s.mysql {
		return errors.Join(s.Exec(ctx, alter+" STATS_AUTO_RECALC = 0"), s.Analyze(ctx))
	}
	return errors.Join(
		s.Exec(ctx, alter+" SET (autovacuum_enabled = false)"), s.Exec(ctx, "VACUUM ANALYZE"),
	)
}

// HoldSnapshot opens a transaction that prevents the database from removing rows that are deleted
// from now on. release ends it. It works only on PostgreSQL.
func (s *Session) HoldSnapshot(ctx context.Context) (release func(), err error) {
	conn, err := pgx.Connect(ctx, s.dsn)
	if err != nil {
		return nil, err
	}
	s.connections++
	release = func() {
		s.connections--
		_ = conn.Close(context.WithoutCancel(ctx))
	}
	for _, statement := range []string{
		"BEGIN ISOLATION LEVEL REPEATABLE READ", "SELECT count(*) FROM pg_class",
	} {
		if _, err := conn.Exec(ctx, statement); err != nil {
			release()
			return nil, err
		}
	}
	return release, nil
}

// Measured holds the combined results of processes that ran at the same time.
type Measured struct {
	Results []Result // in the order of their tasks
	Began   time.Time
	Elapsed time.Duration // from the first start to the last end
	CPU     time.Duration // of the processes
	Mallocs uint64
	Bytes   uint64
	Server  server.Usage
}

// Run runs each task in its own process. All tasks start at the same time. It returns the resource
// usage of the processes and of the server.
func (s *Session) Run(ctx context.Context, tasks ...Task) (m Measured, err error) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	processes := make([]*process, 0, len(tasks))
	defer func() {
		for _, p := range processes {
			err = errors.Join(err, p.end())
		}
	}()
	for _, task := range tasks {
		task.Contender, task.DSN, task.MySQL = s.Contender, s.remote, s.mysql
		if task.Role == Prepare {
			task.DSN = s.dsn
		}
		if s.Ledger != nil {
			task.Ledger = s.ledgerPath()
		}
		p, err := startProcess(ctx, s.program, task)
		if err != nil {
			return m, err
		}
		processes = append(processes, p)
	}
	before, err := s.begin(ctx, processes)
	if err != nil {
		return m, err
	}
	for _, p := range processes {
		r, err := p.result()
		if err != nil {
			cancel() // the other processes may wait for this one
			return m, err
		}
		m.Results = append(m.Results, r)
	}
	m.add()
	after, err := s.after(ctx, processes)
	m.Server = after.Sub(before)
	return m, err
}

// after returns the usage of the server after all processes have reported their results. If the
// server counts only transactions, after first waits for the processes to end, because only then
// are their transactions counted.
func (s *Session) after(ctx context.Context, processes []*process) (server.Usage, error) {
	usage, err := s.server.Usage(ctx, s.database)
	if err != nil || usage.KnowsCalls {
		return usage, err
	}
	for _, p := range processes {
		err = errors.Join(err, p.end())
	}
	if err := errors.Join(err, s.server.AwaitExit(ctx, s.database, s.connections)); err != nil {
		return usage, err
	}
	late, err := s.server.Usage(ctx, s.database)
	usage.Transactions = late.Transactions
	return usage, err
}

// begin waits until all processes are ready, reads the usage of the server and starts the tasks.
func (s *Session) begin(ctx context.Context, processes []*process) (server.Usage, error) {
	for _, p := range processes {
		if err := p.ready(); err != nil {
			return server.Usage{}, err
		}
	}
	if t := processes[0].task; t.Role == Live && !t.Light { // its table was empty until it warmed up
		if err := s.Analyze(ctx); err != nil {
			return server.Usage{}, err
		}
	}
	before, err := s.server.Usage(ctx, s.database)
	for _, p := range processes {
		err = errors.Join(err, p.begin())
	}
	return before, err
}

// add combines the results.
func (m *Measured) add() {
	began, ended := m.Results[0].Began, m.Results[0].Ended
	for _, r := range m.Results {
		began, ended = min(began, r.Began), max(ended, r.Ended)
		m.CPU += r.CPU
		m.Mallocs += r.Mallocs
		m.Bytes += r.Bytes
	}
	m.Began, m.Elapsed = time.Unix(0, began), time.Duration(ended-began)
}
