package docs

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
)

// TestExampleOnServers takes the tour of the example program on the servers, on PostgreSQL twice on
// one database. The program checks each of its scenes and exits with 1 if one went another way; its
// own tests take the tour on SQLite.
func TestExampleOnServers(t *testing.T) {
	program := filepath.Join(t.TempDir(), "example")
	build := exec.Command("go", "build", "-o", program, ".")
	build.Dir = filepath.Join("..", "..", "example")
	build.Env = append(os.Environ(), "GOWORK=")
	out, err := build.CombinedOutput()
	require.NoError(t, err, string(out))

	dsn := rig.CreateDatabase(t)
	for _, dsn := range []string{dsn, dsn, rig.MariaDBDSN(t)} {
		ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
		defer cancel()
		out, err := exec.CommandContext(ctx, program, "-dsn", dsn).CombinedOutput()
		require.NoError(t, err, string(out))
		require.Contains(t, string(out), "scenes succeeded, in the database and at the providers")
	}
}

// TestChatOnServers runs the tests of example/chat, which use SQLite, on the servers as well.
func TestChatOnServers(t *testing.T) {
	program := filepath.Join(t.TempDir(), "chat")
	build := exec.Command("go", "test", "-c", "-vet=off", "-o", program, "../../example/chat")
	build.Env = append(os.Environ(), "GOWORK=")
	out, err := build.CombinedOutput()
	require.NoError(t, err, string(out))
	for engine, database := range map[string]string{
		"postgres": "-postgres=" + rig.CreateDatabase(t),
		"mariadb":  "-mysql=" + rig.MariaDBDSN(t), "mysql": "-mysql=" + rig.MySQLDSN(t),
	} {
		t.Run(engine, func(t *testing.T) {
			t.Parallel()
			out, err := exec.CommandContext(t.Context(), program, "-test.v", "-test.run=TestChat", database).CombinedOutput()
			require.NoError(t, err, string(out))
			require.Contains(t, string(out), "--- PASS: TestChat/")
		})
	}
}

// TestCommandOnServers runs the command's own tests, which use SQLite, on the servers as well.
func TestCommandOnServers(t *testing.T) {
	for engine, dsn := range map[string]string{
		"postgres": rig.CreateDatabase(t), "mysql": rig.MariaDBURL(t),
	} {
		t.Run(engine, func(t *testing.T) {
			test := exec.Command("go", "test", "-count=1", "-vet=off", "-run", "/"+engine, ".")
			test.Dir = filepath.Join("..", "..", "cmd", "outbox")
			test.Env = append(os.Environ(), "GOWORK=", "OUTBOX_TEST_DSN="+dsn)
			out, err := test.CombinedOutput()
			require.NoError(t, err, string(out))
			require.NotContains(t, string(out), "no tests to run")
		})
	}
}
