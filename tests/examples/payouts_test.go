package examples

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
)

// TestPayoutsOnServers runs the tests of example/payouts, which use SQLite, on the servers as well.
func TestPayoutsOnServers(t *testing.T) {
	program := filepath.Join(t.TempDir(), "payouts")
	compile := exec.Command("go", "test", "-c", "-vet=off", "-o", program, "../../example/payouts")
	compile.Env = append(os.Environ(), "GOWORK=")
	output, err := compile.CombinedOutput()
	require.NoError(t, err, string(output))

	for _, server := range []struct {
		name, driver string
		create       func(testing.TB) string
	}{
		{"postgres", "postgres", rig.CreateDatabase},
		{"mysql", "mysql", rig.MySQLDSN},
		{"mariadb", "mysql", rig.MariaDBDSN},
	} {
		t.Run(server.name, func(t *testing.T) {
			t.Parallel()
			output, err := exec.CommandContext(t.Context(), program, "-test.v", "-driver", server.driver,
				"-primary", server.create(t), "-replica", server.create(t)).CombinedOutput()
			require.NoError(t, err, string(output))
			require.Contains(t, string(output), "--- PASS: TestAStaleReplicaChangesNothing")
			require.NotContains(t, string(output), "--- SKIP")
		})
	}
}
