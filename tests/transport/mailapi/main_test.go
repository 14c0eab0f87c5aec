package mailapi

import (
	"os"
	"testing"

	"github.com/gorm-outbox/outbox/tests/internal/rig"
)

func TestMain(m *testing.M) { os.Exit(rig.Main(m)) }
