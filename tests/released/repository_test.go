package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// repository is a small module whose first commit is released as v1.0.0.
type repository struct {
	t   *testing.T
	dir string
}

func newRepository(t *testing.T, files map[string]string) repository {
	t.Setenv("GOFLAGS", "") // without the race detector of make test-all
	r := repository{t, t.TempDir()}
	r.write("go.mod", "module "+module+"\n\ngo 1.25\n")
	r.excuse()
	for name, content := range files {
		r.write(name, content)
	}
	for _, command := range []string{"init", "add --all", "commit --message=test", "tag v1.0.0"} {
		_, err := git(r.dir, strings.Fields("-c user.name=test -c user.email=test@example.com "+command)...)
		require.NoError(t, err)
	}
	return r
}

func (r repository) write(name, content string) {
	name = filepath.Join(r.dir, name)
	require.NoError(r.t, os.MkdirAll(filepath.Dir(name), 0o700))
	require.NoError(r.t, os.WriteFile(name, []byte(content), 0o600))
}

func (r repository) edit(name, old, replacement string) {
	content, err := os.ReadFile(filepath.Join(r.dir, name))
	require.NoError(r.t, err)
	require.Contains(r.t, string(content), old)
	r.write(name, strings.ReplaceAll(string(content), old, replacement))
}

func (r repository) excuse(entries ...string) {
	r.write(listFile, "# A comment.\n\nrelease v1.0.0\n"+strings.Join(entries, "\n"))
}

// check returns what the gate has printed, and the lines of its error.
func (r repository) check(g gate) (output string, problems []string) {
	var printed strings.Builder
	g.checkout, g.out = r.dir, &printed
	if g.timeout == 0 {
		g.timeout = time.Minute
	}
	if err := g.check(); err != nil {
		problems = strings.Split(err.Error(), "\n")
	}
	return printed.String(), problems
}

func (r repository) problems(dirs ...string) []string {
	_, problems := r.check(gate{dirs: dirs})
	return problems
}
