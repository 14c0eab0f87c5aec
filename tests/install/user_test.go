package install

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

const (
	root  = "../.." // of the checkout
	owner = "github.com/gorm-outbox"
)

// folder is a directory outside the checkout, with an environment for commands.
type folder struct {
	t   *testing.T
	dir string
	env []string
}

func (f folder) write(name, content string) {
	require.NoError(f.t, os.WriteFile(filepath.Join(f.dir, name), []byte(content), 0o600))
}

// run fails the test if the command fails, and returns what it has printed.
func (f folder) run(name string, args ...string) string {
	f.t.Helper()
	output, err := f.try(name, args...)
	require.NoError(f.t, err, "%s %s: %s", name, strings.Join(args, " "), output)
	return output
}

func (f folder) try(name string, args ...string) (string, error) {
	if strings.Contains(name, "/") {
		name = filepath.Join(f.dir, name)
	}
	command := exec.CommandContext(f.t.Context(), name, args...)
	command.Dir = f.dir
	command.Env = slices.Concat(environment, f.env)
	output, err := command.CombinedOutput()
	return strings.TrimSpace(string(output)), err
}

// user is somebody with a new program, who has never installed the outbox.
type user struct {
	folder
	cache string // GOMODCACHE
	proxy string // GOPROXY
}

// newUser returns a user for whom git finds the published repository in r.
func newUser(t *testing.T, r repository) user {
	output, err := exec.Command("go", "env", "GOMODCACHE", "GOPROXY").Output()
	require.NoError(t, err)
	shared, proxy, _ := strings.Cut(strings.TrimSpace(string(output)), "\n")
	u := user{folder: folder{t: t}, cache: moduleCache(t, shared)}
	u.proxy = "file://" + shared + "/cache/download," + proxy // finds the versions without a network
	u.env = []string{
		"GIT_CONFIG_GLOBAL=" + r.gitConfig(), "GOMODCACHE=" + u.cache, "GOWORK=", "GOSUMDB=off",
		"GOPROXY=" + u.proxy, "GONOPROXY=" + outbox,
		"CGO_ENABLED=0",                 // like the released builds, whose packages it shares
		"GOFLAGS=-modcacherw -trimpath", // so that the next run finds in the cache what this one builds
	}
	return u.newProgram()
}

// moduleCache returns a module cache that shares all but the outbox with that of this machine.
func moduleCache(t *testing.T, shared string) (dir string) {
	dir = t.TempDir()
	parents := []string{".", "github.com", "cache", "cache/download", "cache/download/github.com"}
	own := append([]string{owner, "cache/download/" + owner, "cache/vcs", "cache/lock"}, parents...)
	for _, parent := range parents {
		require.NoError(t, os.MkdirAll(filepath.Join(dir, parent), 0o700))
		entries, err := os.ReadDir(filepath.Join(shared, parent))
		require.NoError(t, err)
		for _, entry := range entries {
			name := filepath.Join(parent, entry.Name())
			if !slices.Contains(own, name) {
				require.NoError(t, os.Symlink(filepath.Join(shared, name), filepath.Join(dir, name)))
			}
		}
	}
	return dir
}

// newProgram returns the user in a new folder.
func (u user) newProgram(env ...string) user {
	u.dir = u.t.TempDir()
	u.env = slices.Concat(u.env, []string{"GOBIN=" + filepath.Join(u.dir, "bin")}, env)
	u.run("go", "mod", "init", "example.com/shop")
	return u
}

// moveToProxy takes the downloaded versions of the outbox away from the user, to a proxy.
func (u user) moveToProxy() (env []string) {
	proxy := u.t.TempDir()
	require.NoError(u.t, os.Mkdir(filepath.Join(proxy, "github.com"), 0o700))
	downloaded := filepath.Join(u.cache, "cache/download", owner)
	require.NoError(u.t, os.Rename(downloaded, filepath.Join(proxy, owner)))
	require.NoError(u.t, os.RemoveAll(filepath.Join(u.cache, owner)))
	return []string{"GOPROXY=file://" + proxy + "," + u.proxy, "GONOPROXY=", "GOPRIVATE="}
}

// repository is a new one with the files of the checkout, which may be without history.
type repository struct{ folder }

func newRepository(t *testing.T) repository {
	r := repository{folder{t: t, dir: t.TempDir(), env: []string{
		"GIT_AUTHOR_NAME=test", "GIT_AUTHOR_EMAIL=test@example.com",
		"GIT_COMMITTER_NAME=test", "GIT_COMMITTER_EMAIL=test@example.com",
	}}}
	list := exec.Command("git", "-c", "safe.directory=*", "ls-files", "-z", "--deduplicate",
		"--cached", "--others", "--exclude-standard")
	list.Dir = root
	output, err := list.Output()
	require.NoError(t, err)
	for name := range strings.SplitSeq(strings.TrimSuffix(string(output), "\x00"), "\x00") {
		content, err := os.ReadFile(filepath.Join(root, name))
		if os.IsNotExist(err) {
			continue // deleted, but not in a commit yet
		}
		require.NoError(t, err)
		require.NoError(t, os.MkdirAll(filepath.Join(r.dir, filepath.Dir(name)), 0o700))
		require.NoError(t, os.WriteFile(filepath.Join(r.dir, name), content, 0o700))
	}
	r.run("git", "init", "--quiet", "--initial-branch=main")
	r.commit()
	return r
}

func (r repository) commit() {
	r.run("git", "add", "--all")
	r.run("git", "commit", "--quiet", "--message=test")
}

// gitConfig returns a configuration in which this repository is the published one.
func (r repository) gitConfig() (path string) {
	path = filepath.Join(r.t.TempDir(), "gitconfig")
	content := "[url \"" + r.dir + "\"]\n\tinsteadOf = https://" + outbox + "\n"
	require.NoError(r.t, os.WriteFile(path, []byte(content), 0o600))
	return path
}

// imports returns a file of a program that imports the packages.
func imports(packages []string) string {
	return "package main\n\nimport (\n\t_ \"" + strings.Join(packages, "\"\n\t_ \"") + "\"\n)\n"
}

// read returns a file of the checkout.
func read(t *testing.T, name string) string {
	content, err := os.ReadFile(filepath.Join(root, name))
	require.NoError(t, err)
	return string(content)
}
