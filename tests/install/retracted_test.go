package install

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestMakeVulnFailsForARetractedRequirement(t *testing.T) {
	t.Parallel()
	realGo, err := exec.LookPath("go")
	require.NoError(t, err)
	const versions = "proxy/example.com/driver/@v/"
	f := folder{t: t, dir: t.TempDir()}
	for name, content := range map[string]string{
		"Makefile":             read(t, "Makefile"),
		"scripts/vuln.sh":      read(t, "scripts/vuln.sh"),
		"scripts/retracted.sh": read(t, "scripts/retracted.sh"),
		// These two leave out govulncheck, which needs its database.
		"scripts/each.sh": "#!/bin/sh\n",
		"bin/go":          "#!/bin/sh\n[ \"$1\" = run ] || exec '" + realGo + "' \"$@\"\n",

		"go.mod":                 "module shop\n\nrequire example.com/driver v1.0.1\n",
		"nested/go.mod":          "module nested\n\nrequire " + outbox + " v0.0.0\n",
		versions + "list":        "v1.0.0\nv1.0.1\n",
		versions + "v1.0.0.info": `{"Version": "v1.0.0"}`,
		versions + "v1.0.1.info": `{"Version": "v1.0.1"}`,
		versions + "v1.0.0.mod":  "module example.com/driver\n",
		versions + "v1.0.1.mod":  "module example.com/driver\n\n// It loses rows.\nretract v1.0.0\n",
	} {
		require.NoError(t, os.MkdirAll(filepath.Join(f.dir, filepath.Dir(name)), 0o700))
		require.NoError(t, os.WriteFile(filepath.Join(f.dir, name), []byte(content), 0o700))
	}
	f.env = []string{
		"PATH=" + f.dir + "/bin:" + os.Getenv("PATH"), "GOMODCACHE=" + t.TempDir(),
		"GOPROXY=file://" + f.dir + "/proxy", "GONOPROXY=", "GOPRIVATE=", "GOSUMDB=off",
	}
	f.run("make", "vuln")

	const retracted = "example.com/driver@v1.0.0 is retracted: It loses rows."
	for requirement, want := range map[string]string{
		"require example.com/driver v1.0.0":                     retracted,
		"require (\n\texample.com/driver v1.0.0 // indirect\n)": retracted,
		"require example.com/unreachable v1.0.0":                "example.com/unreachable@v1.0.0 could not be checked",
	} {
		f.write("nested/go.mod", "module nested\n\n"+requirement+"\n")
		output, err := f.try("make", "vuln")
		require.Error(t, err, requirement)
		require.Contains(t, output, want)
	}
}
