// Package mysql runs the contract on MySQL.
package mysql

import (
	"os"
	"testing"

	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"gorm.io/gorm"
)

func TestMain(m *testing.M) { os.Exit(rig.Main(m)) }

func TestContractOnMySQL(t *testing.T) { rig.Contract(t, rig.MySQL, gorm.Config{}) }

func TestContractOnMySQLWithUnusualSettings(t *testing.T) {
	rig.UnusualContract(t, func(t testing.TB) gorm.Dialector {
		return rig.UnusualMySQL(t, rig.MySQLDSN(t)+"&sql_require_primary_key=1")
	})
}
