// Package mariadb runs the contract on MariaDB.
package mariadb

import (
	"os"
	"testing"

	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"gorm.io/gorm"
)

func TestMain(m *testing.M) { os.Exit(rig.Main(m)) }

func TestContractOnMariaDB(t *testing.T) { rig.Contract(t, rig.MariaDB, gorm.Config{}) }

func TestContractOnMariaDBWithUnusualSettings(t *testing.T) {
	rig.UnusualContract(t, func(t testing.TB) gorm.Dialector {
		return rig.UnusualMySQL(t, rig.MariaDBDSN(t))
	})
}
