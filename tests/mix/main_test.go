package mix

import (
	"os"
	"runtime/debug"
	"testing"

	"github.com/gorm-outbox/outbox/tests/internal/rig"
)

func TestMain(m *testing.M) {
	debug.SetGCPercent(800) // the heap is small, and collecting it would take a tenth of the time
	os.Exit(rig.Main(m))
}
