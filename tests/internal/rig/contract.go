package rig

import (
	"testing"
	"time"

	driver "github.com/go-sql-driver/mysql"
	"github.com/gorm-outbox/outbox/outboxtest/contract"
	"github.com/stretchr/testify/require"
	"gorm.io/driver/mysql"
	"gorm.io/gorm"
	"gorm.io/gorm/schema"
)

// Contract runs the contract on fresh databases of a server. It runs one check at a time. So each
// server has a package of its own: packages are tested at the same time.
func Contract(t *testing.T, fresh func(t testing.TB) gorm.Dialector, cfg gorm.Config) {
	t.Helper()
	contract.Run(t, func(t *testing.T) *gorm.DB {
		t.Helper()
		return OpenGorm(t, fresh(t), cfg)
	})
}

// UnusualZone is a time zone that is far from UTC, and not by whole hours.
const UnusualZone = "America/St_Johns"

// UnusualContract runs the contract with all the settings of GORM that could make a difference.
// fresh should add those of the driver, and UnusualZone.
func UnusualContract(t *testing.T, fresh func(t testing.TB) gorm.Dialector) {
	t.Helper()
	Long(t, "a second configuration")
	zone := unusualZone(t)
	Contract(t, fresh, gorm.Config{
		TranslateError: true, PrepareStmt: true, SkipDefaultTransaction: true,
		NamingStrategy: schema.NamingStrategy{TablePrefix: "app_", SingularTable: true},
		NowFunc:        func() time.Time { return time.Now().In(zone) },
	})
}

// UnusualMySQL connects to MySQL or MariaDB with the options of the driver that could make a
// difference. The driver and the session are in different time zones.
func UnusualMySQL(t testing.TB, dsn string) gorm.Dialector {
	t.Helper()
	config, err := driver.ParseDSN(dsn)
	require.NoError(t, err)
	config.Loc = unusualZone(t)
	if config.Params == nil {
		config.Params = map[string]string{}
	}
	config.Params["time_zone"] = "'+09:00'"
	config.InterpolateParams = true
	return mysql.Open(config.FormatDSN())
}

func unusualZone(t testing.TB) *time.Location {
	t.Helper()
	zone, err := time.LoadLocation(UnusualZone)
	require.NoError(t, err)
	return zone
}
