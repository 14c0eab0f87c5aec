package pgtest

import (
	"fmt"
	"net"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"syscall"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox/internal/testbin"
	"github.com/gorm-outbox/outbox/internal/testnet"
	"github.com/gorm-outbox/outbox/tests/internal/server"
	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"
)

// StartPooler starts PgBouncer in transaction mode, with this many sessions for the database and the
// user of a DSN, and returns the DSN that leads through it. It stops when the test ends.
func (c *Cluster) StartPooler(t testing.TB, dsn string, sessions int) string {
	t.Helper()
	program, err := testbin.Find("pgbouncer")
	require.NoError(t, err)
	through, err := url.Parse(dsn)
	require.NoError(t, err)
	port, err := testnet.FreePort()
	require.NoError(t, err)
	through.Host = net.JoinHostPort(server.Loopback, strconv.Itoa(port))
	through.RawQuery += "&default_query_exec_mode=exec"

	config := filepath.Join(c.dir, fmt.Sprintf("pgbouncer-%d.ini", port))
	require.NoError(t, os.WriteFile(config, fmt.Appendf(nil, `[databases]
* = host=%[1]s port=%[2]d user=%[3]s
[pgbouncer]
listen_addr = %[1]s
listen_port = %[4]d
unix_socket_dir =
auth_type = any
pool_mode = transaction
default_pool_size = %[5]d
server_round_robin = 1
`, server.Loopback, c.port, through.User.Username(), port, sessions), 0o644))
	cmd := exec.Command(program, config)
	c.prepare(cmd)
	process, err := server.Start(cmd)
	require.NoError(t, err)
	t.Cleanup(func() { process.End(syscall.SIGKILL) })

	for began := time.Now(); ; time.Sleep(pollInterval) {
		conn, err := pgx.Connect(t.Context(), through.String())
		if err == nil {
			require.NoError(t, conn.Close(t.Context()))
			return through.String()
		}
		require.Less(t, time.Since(began), startTimeout, "PgBouncer does not answer: %v", err)
	}
}
