// Package operator compares what the API, the command and the dashboard tell an operator with what
// is in the database.
package operator

import (
	"bytes"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"

	"github.com/gorm-outbox/outbox/dashboard"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

// binary is the path of the outbox command.
var binary string

func TestMain(m *testing.M) {
	dir, err := os.MkdirTemp("", "outbox-reports")
	if err != nil {
		panic(err)
	}
	binary = filepath.Join(dir, "outbox")
	code := rig.Main(m)
	_ = os.RemoveAll(dir)
	os.Exit(code)
}

// build builds the command as make test does, without the race detector, because the tests start it
// hundreds of times.
var build = sync.OnceValue(func() error {
	cmd := exec.Command("go", "build", "-ldflags=-s -w", "-o", binary, "../../cmd/outbox")
	cmd.Env = append(os.Environ(), "GOFLAGS=", "CGO_ENABLED=0")
	if output, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%w: %s", err, output)
	}
	return nil
})

// process is one run of the command.
type process struct {
	*exec.Cmd
	stdout, stderr bytes.Buffer
}

// command prepares a run whose environment names no other database than dsn.
func command(t *testing.T, dsn string, args ...string) *process {
	t.Helper()
	rig.Long(t, "a build of the command")
	require.NoError(t, build())
	p := &process{Cmd: exec.CommandContext(t.Context(), binary, args...)}
	p.Env = []string{"DATABASE_URL=" + dsn}
	p.Stdout, p.Stderr = &p.stdout, &p.stderr
	return p
}

// run runs the command to its end, and returns its exit code.
func (p *process) run(t *testing.T) int {
	t.Helper()
	err := p.Run()
	require.NotNil(t, p.ProcessState, err)
	return p.ProcessState.ExitCode()
}

// page returns a page of the dashboard.
func page(t *testing.T, db *gorm.DB, path string) string {
	t.Helper()
	h, err := dashboard.New(db, dashboard.Options{Authorize: dashboard.ReadOnly})
	require.NoError(t, err)
	w := httptest.NewRecorder()
	h.ServeHTTP(w, httptest.NewRequest(http.MethodGet, path, nil))
	require.Equal(t, http.StatusOK, w.Code, w.Body.String())
	return w.Body.String()
}
