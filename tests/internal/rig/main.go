// Package rig is what the integration tests share: servers for each test binary, databases with an
// outbox, processes, transports and waiting.
//
// Each package of tests calls [Main] in its TestMain.
package rig

import (
	"fmt"
	"os"
	"sync"
	"testing"

	"github.com/gorm-outbox/outbox/internal/testnet"
	"github.com/gorm-outbox/outbox/tests/internal/mysqltest"
	"github.com/gorm-outbox/outbox/tests/internal/pgtest"
	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"
)

// serverEnv names the variable with the DSN of a MySQL server that takes the place of the rig's own.
// Its user must be allowed to create databases.
const serverEnv = "OUTBOX_MYSQL_DSN"

// The servers that the tests of a package share. Each starts with the first test that needs it.
var cluster = sync.OnceValues(func() (*pgtest.Cluster, error) {
	c, err := pgtest.Start(pgtest.Options{})
	if err == nil {
		stopCluster = c.Stop
	}
	return c, err
})

var stopCluster = func() {}

var mariaDB, mySQL = shared{product: mysqltest.MariaDB}, shared{product: mysqltest.MySQL}

type shared struct {
	product mysqltest.Product
	once    sync.Once
	server  *mysqltest.Server
	err     error
}

func (s *shared) get() (*mysqltest.Server, error) {
	s.once.Do(func() {
		if dsn := os.Getenv(serverEnv); dsn != "" && s == &mySQL {
			s.server, s.err = mysqltest.Connect(dsn)
		} else {
			s.server, s.err = mysqltest.Start(s.product, false)
		}
	})
	return s.server, s.err
}

func (s *shared) stop() {
	if s.server != nil {
		s.server.Stop()
	}
}

// Cluster is the PostgreSQL server that the tests of a package share. A test that stops or crashes
// a server starts one of its own.
func Cluster(t testing.TB) *pgtest.Cluster {
	t.Helper()
	Needs(t, "postgres")
	c, err := cluster()
	require.NoError(t, err)
	return c
}

// CreateDatabase makes an empty database on the shared server, which is dropped with the test, and
// returns its DSN.
func CreateDatabase(t testing.TB) string {
	t.Helper()
	return Cluster(t).CreateDatabase(t)
}

// Main runs the tests of a package on servers of its own, and returns the exit code of the binary.
// It fails when the tests leave goroutines behind that did not run before. In a process that
// [Command] has started it runs that worker instead.
func Main(m *testing.M, workers ...Worker) int {
	if os.Getenv(serverEnv) == "" { // that server may have a host name
		testnet.Offline()
	}
	if name := os.Getenv(workerEnv); name != "" {
		return runWorker(name, workers)
	}
	before := goleak.IgnoreCurrent()
	code := m.Run()
	stopCluster()
	mariaDB.stop()
	mySQL.stop()
	if code != 0 {
		return code
	}
	// GORM's cache of prepared statements keeps a goroutine that nothing ends.
	cache := goleak.IgnoreAnyFunction("gorm.io/gorm/internal/lru.NewLRU[...].func1")
	if err := goleak.Find(cache, before); err != nil {
		fmt.Fprintln(os.Stderr, "goroutines left behind:", err)
		return 1
	}
	return 0
}
