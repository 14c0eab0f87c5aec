//go:build citus

package citus

import (
	"os"
	"strings"
	"testing"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

// Replace and CancelAll ask for their privileges, and a worker node may have to answer.
func TestTheRolesOfAnEarlierReleaseReplaceAndCancel(t *testing.T) {
	for _, name := range []string{"on the search path", "qualified"} {
		t.Run(name, func(t *testing.T) {
			owner, as := withOldRoles(t, name == "qualified")
			price := outbox.Message{Topic: "prices", OrderingKey: "product:7", Replace: true}
			app := as("old_replacer")
			for range 8 { // past the fifth, PostgreSQL may change the plan
				rig.Enqueue(t, app, price)
			}
			const count = "SELECT count(*) FROM outbox WHERE status = 'cancelled'"
			require.Equal(t, 7, rig.Scalar[int](t, owner, count))
			rig.Enqueue(t, owner, price)
			require.Equal(t, 1, rig.Scalar[int](t, owner, count+" AND NOT blocks_key"),
				"the owner marks a record as withdrawn")

			all := outbox.CancelOptions{Filter: outbox.Filter{Topic: "prices"}}
			cancelled, err := outbox.CancelAll(as("old_operator"), all)
			require.NoError(t, err)
			require.EqualValues(t, 1, cancelled)
		})
	}
}

// withOldRoles creates an outbox, and roles with the grants of version 0.3.
func withOldRoles(t *testing.T, qualified bool) (owner *gorm.DB, as func(role string) *gorm.DB) {
	c := connect(t)
	schema := c.createSchema(t)
	owner = rig.OpenGorm(t, c.open(settings{"search_path": schema}), gorm.Config{})
	require.NoError(t, owner.Use(outbox.Plugin{}))
	for _, role := range []string{"old_app", "old_replacer", "old_worker", "old_hooks", "old_operator"} {
		role = schema + "_" + role
		rig.Exec(t, owner, "CREATE ROLE "+role+" LOGIN")
		t.Cleanup(func() {
			rig.Exec(t, owner, "DROP OWNED BY "+role)
			rig.Exec(t, owner, "DROP ROLE "+role)
		})
		rig.Exec(t, owner, "GRANT "+role+" TO CURRENT_USER")
		rig.Exec(t, owner, "GRANT USAGE ON SCHEMA "+schema+" TO "+role)
	}
	grants, err := os.ReadFile("../../security/testdata/roles-0.3.sql")
	require.NoError(t, err)
	rig.Exec(t, owner, strings.ReplaceAll(string(grants), "old_", schema+"_old_"))
	return owner, func(role string) *gorm.DB {
		session, p := settings{"role": schema + "_" + role}, outbox.Plugin{SkipMigrate: true}
		if qualified {
			p.Table = schema + ".outbox"
		} else {
			session["search_path"] = schema
		}
		db := rig.OpenGorm(t, c.open(session), gorm.Config{})
		require.NoError(t, db.Use(p))
		return db
	}
}
