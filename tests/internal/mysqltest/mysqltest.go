// Package mysqltest starts throwaway servers of MariaDB and MySQL for tests and benchmarks, and makes
// databases on them or on a server that runs already.
package mysqltest

import (
	"database/sql"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/go-sql-driver/mysql"
	"github.com/gorm-outbox/outbox/internal/testnet"
	"github.com/gorm-outbox/outbox/tests/internal/server"
)

const (
	startTimeout = time.Minute // generous, for a loaded CI machine
	pollInterval = 20 * time.Millisecond
	portAttempts = 5 // how many ports to try when each is taken just before the server binds it
)

// Server is a server on which tests make databases. Its methods may be called from several
// goroutines.
type Server struct {
	dsn       *mysql.Config
	dir       string          // empty: the server runs by itself
	process   *server.Process // the same
	databases atomic.Int64    // how many CreateDatabase made; their names are numbered
}

// Connect uses the server of a DSN.
func Connect(dsn string) (*Server, error) {
	config, err := mysql.ParseDSN(dsn)
	if err != nil {
		return nil, fmt.Errorf("mysqltest: the DSN of a server: %w", err)
	}
	return &Server{dsn: config}, nil
}

// Start starts a server on a free port, in a temporary directory that Stop removes. The server does
// not sync to disk unless it is durable, and lets everybody in. Starting it takes a second or two.
func Start(product Product, durable bool, settings ...string) (*Server, error) {
	program, err := product.Find()
	if err != nil {
		return nil, err
	}
	parent := "" // the system's temporary directory
	if !durable {
		parent = server.MemoryDir() // creating tables there takes a tenth of the time
	}
	dir, err := os.MkdirTemp(parent, "outbox-mysqltest-")
	if err != nil {
		return nil, fmt.Errorf("mysqltest: make the server's directory: %w", err)
	}
	s := &Server{dir: dir}
	for range portAttempts {
		if err = s.launch(program, product.settings(durable, settings)); err == nil {
			return s, nil
		}
		s.end()
	}
	s.Stop()
	return nil, err
}

// launch starts the server on a port and waits until it answers.
func (s *Server) launch(program string, settings []string) error {
	port, err := testnet.FreePort()
	if err != nil {
		return fmt.Errorf("mysqltest: %w", err)
	}
	data := filepath.Join(s.dir, strconv.Itoa(port))
	// A starting server deletes the temporary tables that it finds, also those of other servers.
	temporary := data + "-tmp"
	if err := errors.Join(os.Mkdir(data, 0o700), os.Mkdir(temporary, 0o700)); err != nil {
		return fmt.Errorf("mysqltest: make the directories: %w", err)
	}
	args := append([]string{
		"--no-defaults", "--datadir=" + data, "--tmpdir=" + temporary, "--port=" + strconv.Itoa(port),
		"--socket=" + filepath.Join(data, "s"), "--pid-file=" + filepath.Join(data, "pid"),
	}, settings...)
	log, err := os.Create(filepath.Join(s.dir, "log"))
	if err != nil {
		return fmt.Errorf("mysqltest: make the log: %w", err)
	}
	defer log.Close() // the server has its own copy of the descriptor
	if s.process, err = run(program, data, args, log); err == nil {
		s.dsn = mysql.NewConfig()
		s.dsn.User, s.dsn.Net = "root", "tcp"
		s.dsn.Addr = net.JoinHostPort(server.Loopback, strconv.Itoa(port))
		err = s.awaitAnswer(data)
	}
	if err != nil {
		said, _ := os.ReadFile(log.Name())
		return fmt.Errorf("mysqltest: %s did not start on port %d: %w; the end of its log:\n%s",
			program, port, err, server.Tail(said, 20))
	}
	return nil
}

// run starts the server. MySQL first makes its system tables, without which it does not start.
// MariaDB does without them, as nobody needs the privileges and time zones that they hold; only a
// node of a cluster needs the database for a table of its own.
func run(program, data string, args []string, log *os.File) (*server.Process, error) {
	if os.Geteuid() == 0 {
		args = append(args, "--user=root") // or else it refuses
	}
	start := func(more ...string) (*server.Process, error) {
		cmd := exec.Command(program, append(slices.Clone(args), more...)...)
		cmd.Stdout, cmd.Stderr = log, log
		return server.Start(cmd)
	}
	if filepath.Base(program) != "mysqld" {
		if err := os.Mkdir(filepath.Join(data, "mysql"), 0o700); err != nil {
			return nil, err
		}
		return start()
	}
	making, err := start("--initialize-insecure")
	if err != nil {
		return nil, err
	}
	if <-making.Done; !making.Cmd.ProcessState.Success() {
		return nil, errors.New("it could not make its system tables")
	}
	return start()
}

// awaitAnswer polls the server until it answers with its own data directory: the server of another
// program may have taken the port.
func (s *Server) awaitAnswer(data string) error {
	config := s.dsn.Clone()
	config.Logger = &mysql.NopLogger{} // it would say that the server does not answer yet
	connector, err := mysql.NewConnector(config)
	if err != nil {
		return err
	}
	db := sql.OpenDB(connector)
	defer db.Close()
	for deadline := time.Now().Add(startTimeout); ; {
		var dir string
		err := db.QueryRow("SELECT @@datadir").Scan(&dir)
		if err == nil && filepath.Clean(dir) != data {
			return fmt.Errorf("another server answers, with its data in %s", dir)
		}
		if err == nil || time.Now().After(deadline) {
			return err
		}
		select {
		case <-s.process.Done:
			return fmt.Errorf("it ended with %s", s.process.Cmd.ProcessState)
		case <-time.After(pollInterval):
		}
	}
}

// DSN returns the DSN of a database as an app has it, with times parsed. The database need not
// exist.
func (s *Server) DSN(database string) string {
	dsn := s.dsn.Clone()
	dsn.DBName, dsn.ParseTime = database, true
	return dsn.FormatDSN()
}

// CreateDatabase makes an empty database for one test, whose default character set is none that the
// outbox could use, and returns its DSN. It is dropped when the test ends.
func (s *Server) CreateDatabase(t testing.TB) string {
	t.Helper()
	name := fmt.Sprintf("test_%d_%d", os.Getpid(), s.databases.Add(1))
	s.exec(t, "CREATE DATABASE "+name+" CHARACTER SET latin1")
	t.Cleanup(func() { s.exec(t, "DROP DATABASE "+name) })
	return s.DSN(name)
}

func (s *Server) exec(t testing.TB, statement string) {
	t.Helper()
	db, err := sql.Open("mysql", s.DSN(""))
	if err == nil {
		defer db.Close()
		_, err = db.Exec(statement)
	}
	if err != nil {
		t.Errorf("mysqltest: %s: %v", statement, err)
	}
}

// Stop ends a server that Start has started, and removes its files.
func (s *Server) Stop() {
	s.end()
	if s.dir != "" {
		_ = os.RemoveAll(s.dir) // what is left lies in the system's temporary directory
	}
}

// end kills the server: nobody needs its data.
func (s *Server) end() {
	if s.process != nil {
		s.process.End(syscall.SIGKILL)
		s.process = nil
	}
}
