package operator

import (
	"fmt"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"github.com/glebarez/sqlite"
	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

// BenchmarkHeader selects the five messages of one customer among many that wait.
func BenchmarkHeader(b *testing.B) {
	for engine, dialector := range map[string]func(testing.TB) gorm.Dialector{
		"postgres": rig.Postgres, "mysql": rig.MySQL, "mariadb": rig.MariaDB,
		"sqlite": func(t testing.TB) gorm.Dialector {
			return sqlite.Open(rig.SQLiteDSN(filepath.Join(t.TempDir(), "app.db")))
		},
	} {
		b.Run(engine, func(b *testing.B) {
			db := rig.OpenGorm(b, dialector(b), gorm.Config{})
			require.NoError(b, db.Use(outbox.Plugin{}))
			have := 0
			for _, waiting := range []int{10_000, 100_000} {
				var ms []outbox.Message
				for ; have < waiting; have++ {
					m := about("acme", strconv.Itoa(have/5))
					m.Recipient, m.Delay = m.Headers["subject"], 24*time.Hour
					ms = append(ms, m)
				}
				rig.Enqueue(b, db, ms...)
				rig.Exec(b, db, map[bool]string{true: "ANALYZE TABLE outbox", false: "ANALYZE outbox"}[db.Name() == "mysql"])
				header := outbox.Filter{TenantID: "acme", Header: outbox.Header{Name: "subject", Value: "77"}}
				timeSelection(b, db, fmt.Sprint(waiting, "/recipient"), outbox.Filter{TenantID: "acme", Recipient: "77"})
				timeSelection(b, db, fmt.Sprint(waiting, "/header"), header)
				if db.Name() == "postgres" {
					rig.Exec(b, db, "CREATE INDEX outbox_headers ON outbox USING gin (headers jsonb_path_ops)")
					timeSelection(b, db, fmt.Sprint(waiting, "/indexed"), header)
					rig.Exec(b, db, "DROP INDEX outbox_headers")
				}
			}
		})
	}
}

func timeSelection(b *testing.B, db *gorm.DB, name string, f outbox.Filter) {
	for call, selection := range map[string]func() (int64, error){
		"List":   func() (int64, error) { return length(outbox.List(db, outbox.ListOptions{Filter: f})) },
		"Redact": func() (int64, error) { return outbox.Redact(db, outbox.CancelOptions{Filter: f, DryRun: true}) },
		"Cancel": func() (int64, error) {
			tx := db.Begin()
			defer tx.Rollback()
			return outbox.Cancel(tx, f)
		},
	} {
		b.Run(name+"/"+call, func(b *testing.B) {
			for b.Loop() {
				n, err := selection()
				require.NoError(b, err)
				require.EqualValues(b, 5, n)
			}
		})
	}
}
