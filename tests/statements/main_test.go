// Package statements keeps golden files of the SQL that the store builds with GORM at run time, so
// that a change to it shows up in a diff. The fixed statements are in internal/store/testdata.
package statements

import (
	"os"
	"testing"

	"github.com/gorm-outbox/outbox/tests/internal/rig"
)

func TestMain(m *testing.M) { os.Exit(rig.Main(m)) }
