// Package alerts causes the condition of every alert in a real outbox, scrapes the real exporter,
// and lets promtool evaluate the shipped rules on those samples. The outbox runs in virtual time.
package alerts

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"

	"github.com/gorm-outbox/outbox/tests/internal/rig"
)

// bin is the directory of the outbox command.
var bin string

func TestMain(m *testing.M) {
	var err error
	if bin, err = os.MkdirTemp("", "alerts"); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	code := rig.Main(m)
	_ = os.RemoveAll(bin)
	os.Exit(code)
}

// command builds the outbox command and returns its path.
var command = sync.OnceValues(func() (string, error) {
	output, err := exec.Command("go", "build", "-ldflags=-s -w", "-o", bin, "../../cmd/outbox").CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("%w: %s", err, output)
	}
	return filepath.Join(bin, "outbox"), nil
})
