package upgrade

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
)

// bin is the directory of the programs that the tests build. TestMain removes it.
var bin string

// toolTags leave out the drivers of other databases.
const toolTags = "postgres,mysql,sqlite,no_azuresql,no_clickhouse,no_libsql,no_mssql,no_vertica,no_ydb"

// buildTools builds the outbox command, goose and golang-migrate.
var buildTools = sync.OnceValue(func() error {
	for workspace, args := range map[string][]string{
		"": {"../../cmd/outbox"},
		"off": {
			"-modfile", "testdata/tools.mod", "-tags", toolTags,
			"github.com/pressly/goose/v3/cmd/goose", "github.com/golang-migrate/migrate/v4/cmd/migrate",
		},
	} {
		build := exec.Command("go", append([]string{"build", "-ldflags=-s -w", "-o", bin}, args...)...)
		build.Env = buildEnv(workspace)
		if output, err := build.CombinedOutput(); err != nil {
			return fmt.Errorf("%w: %s", err, output)
		}
	}
	return nil
})

// buildEnv returns the environment for building a program as make test does, without the race
// detector. It would mostly watch other projects' tools and releases that can no longer change.
func buildEnv(workspace string) []string {
	return append(os.Environ(), "GOWORK="+workspace, "GOFLAGS=", "CGO_ENABLED=0")
}

// execute runs a program of buildTools, and returns its output and its exit code.
func execute(t *testing.T, program string, args ...string) (output string, code int) {
	rig.Long(t, "builds of the command and the migration tools")
	require.NoError(t, buildTools())
	command := exec.CommandContext(t.Context(), filepath.Join(bin, program), args...)
	command.Env = []string{} // no variable that names a database
	printed, err := command.CombinedOutput()
	require.NotNil(t, command.ProcessState, err)
	return string(printed), command.ProcessState.ExitCode()
}

// outbox runs the command on the database, and requires an exit code.
func (d database) outbox(t *testing.T, code int, args ...string) string {
	t.Helper()
	dsn := d.dsn
	if d.Name() == "sqlite" {
		dsn = "sqlite:" + dsn
	}
	output, got := execute(t, "outbox", append(args, "--dsn", dsn)...)
	require.Equal(t, code, got, output)
	return output
}

// tool is a migration tool with its directory.
type tool struct {
	name, dir string
	options   string // for the end of the URL of golang-migrate
}

func newTool(t *testing.T, name string) tool { return tool{name: name, dir: t.TempDir()} }

// flag makes the outbox command write files for the tool.
func (m tool) flag() string { return "--" + m.name + "=" + m.dir }

// run runs a command of the tool on the database.
func (m tool) run(t *testing.T, d database, args ...string) (output string, code int) {
	if m.name == "goose" {
		return execute(t, "goose", append([]string{"-dir", m.dir, d.Name(), d.dsn}, args...)...)
	}
	url := d.dsn + m.options
	if d.Name() != "postgres" {
		url = d.Name() + "://" + strings.TrimPrefix(url, "file:")
	}
	return execute(t, "migrate", append([]string{"-path", m.dir, "-database", url}, args...)...)
}

// up applies the files, if there are any.
func (m tool) up(t *testing.T, d database) {
	t.Helper()
	if files, _ := os.ReadDir(m.dir); len(files) > 0 {
		output, code := m.run(t, d, "up")
		require.Zero(t, code, output)
	}
}
