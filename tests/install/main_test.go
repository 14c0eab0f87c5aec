package install

import (
	"os"
	"testing"

	"github.com/gorm-outbox/outbox/tests/internal/rig"
)

// environment is for commands. They download modules, so they keep any proxy that rig.Main turns off.
var environment = os.Environ()

func TestMain(m *testing.M) { os.Exit(rig.Main(m)) }
