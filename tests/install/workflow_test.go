package install

import (
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v3"
)

// fakeGH stands in for GitHub's command. It reports CI_RESULT for any run, and prints the notes and
// the files of a release.
const fakeGH = `#!/bin/sh
case "$1 $2" in
"run list") echo "$CI_RESULT" ;;
"release create") shift 7 && cat "$1" && shift && ls "$@" ;;
*) exit 1 ;;
esac
`

// runner runs the steps of the release workflow in a clone, as GitHub does.
type runner struct {
	folder
	temp  string
	steps []string
}

func newRunner(t *testing.T, origin repository, version string) runner {
	var workflow struct {
		Jobs map[string]struct{ Steps []struct{ Run string } }
	}
	require.NoError(t, yaml.Unmarshal([]byte(read(t, ".github/workflows/release.yml")), &workflow))
	r := runner{folder: folder{t: t, dir: t.TempDir()}, temp: t.TempDir()}
	for _, step := range workflow.Jobs["release"].Steps {
		if step.Run != "" {
			r.steps = append(r.steps, step.Run)
		}
	}
	require.NoError(t, os.WriteFile(filepath.Join(r.temp, "gh"), []byte(fakeGH), 0o700))
	r.env = []string{
		"PATH=" + r.temp + ":" + os.Getenv("PATH"), "RUNNER_TEMP=" + r.temp, "VERSION=" + version,
		"GITHUB_REF=refs/heads/main", "GITHUB_ACTOR=owner", "CI_RESULT=success",
		"PLATFORMS=" + runtime.GOOS + "/" + runtime.GOARCH, "GOSUMDB=off",
	}
	origin.run("git", "config", "receive.denyCurrentBranch", "updateInstead")
	r.run("git", "clone", "--quiet", origin.dir, ".")
	return r
}

// release returns the output of the last step that ran.
func (r runner) release(env ...string) (output string, err error) {
	r.env = slices.Concat(r.env, env)
	for _, step := range r.steps {
		if output, err = r.try("bash", "-e", "-c", step); err != nil {
			break
		}
	}
	return output, err
}

// publish releases the repository with the workflow, after some attempts that it must refuse.
func publish(t *testing.T, origin repository, version string) {
	r := newRunner(t, origin, "v"+version)
	for env, refusal := range map[string]string{
		"CI_RESULT=failure":          "CI has not passed",
		"CI_RESULT=":                 "CI has not passed",
		"GITHUB_REF=refs/heads/next": "on main",
		"VERSION=" + version:         "usage",
		"VERSION=v1.0.0 --force":     "usage",
		"VERSION=v1.99.0":            "CHANGELOG.md has no heading",
	} {
		output, err := r.release(env)
		require.Error(t, err, env)
		require.Contains(t, output, refusal, env)
		require.Empty(t, r.run("git", "tag"), env)
	}
	output, err := r.release()
	require.NoError(t, err, output)
	archive := "outbox_" + version + "_" + runtime.GOOS + "_" + runtime.GOARCH + ".tar.gz"
	require.Regexp(t, `^What is new\.\s+\S+/checksums.txt\s+\S+/`+archive+`$`, output)
	require.Regexp(t, `## `+version+` - \d{4}-\d\d-\d\d\n`, origin.run("git", "show", "v"+version+":CHANGELOG.md"))

	builds := folder{t: t, dir: filepath.Join(r.temp, "builds")}
	builds.run("shasum", "--check", "checksums.txt")
	builds.run("tar", "-xzf", archive)
	require.Equal(t, "outbox v"+version, builds.run("./outbox", "version"))
}
