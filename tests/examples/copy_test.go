package examples

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// The application has the requirements of the examples' module, but cannot import that module,
// which is never released.
func TestTheResetExampleBuildsWhenItIsCopied(t *testing.T) {
	const examples = "github.com/gorm-outbox/outbox/example"
	root, err := filepath.Abs("../..")
	require.NoError(t, err)
	app := t.TempDir()
	copyFile := func(name string, replacements ...string) {
		text := strings.NewReplacer(replacements...).Replace(read(t, "../../example/"+name))
		require.NoError(t, os.MkdirAll(filepath.Join(app, filepath.Dir(name)), 0o700))
		require.NoError(t, os.WriteFile(filepath.Join(app, name), []byte(text), 0o600))
	}
	requireBuilds := func(want bool) {
		command := exec.CommandContext(t.Context(), "go", "build", "./reset")
		command.Dir, command.Env = app, append(os.Environ(), "GOWORK=off")
		output, err := command.CombinedOutput()
		require.Equal(t, want, err == nil, "%s", output)
	}
	copyFile("go.mod", examples, "shop.invalid/app", "=> ..", "=> "+root)
	copyFile("go.sum")

	copyFile("reset/reset.go")
	requireBuilds(true)

	copyFile("reset/hashed.go")
	requireBuilds(false)

	copyFile("encryption/encryption.go")
	copyFile("reset/hashed.go", examples, "shop.invalid/app")
	requireBuilds(true)
}
