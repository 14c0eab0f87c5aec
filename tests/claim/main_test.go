// Package claim tests Claim, Complete and Fail where the contract cannot: across processes, under
// races, and by the statements that they run.
package claim

import (
	"os"
	"testing"

	"github.com/gorm-outbox/outbox/tests/internal/rig"
)

func TestMain(m *testing.M) {
	os.Exit(rig.Main(m, rig.Worker{Name: "replica", Run: runReplica}, rig.Worker{Name: "agent", Run: runAgent}))
}
