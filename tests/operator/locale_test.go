package operator

import (
	"strings"
	"testing"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/driver/mysql"
	"gorm.io/driver/postgres"
	"gorm.io/gorm"
)

// withOutbox opens a database and creates the outbox in it.
func withOutbox(t *testing.T, dialector gorm.Dialector) *gorm.DB {
	t.Helper()
	db := rig.OpenGorm(t, dialector, gorm.Config{})
	require.NoError(t, db.Use(outbox.Plugin{}))
	return db
}

// turkishPostgres opens a database whose default collation is Turkish.
func turkishPostgres(t *testing.T) *gorm.DB {
	cluster := rig.Cluster(t)
	if cluster.Version() < 150000 {
		t.Skip("a database can have an ICU locale since PostgreSQL 15")
	}
	admin := rig.OpenGorm(t, rig.Postgres(t), gorm.Config{})
	const collations = "SELECT count(*) FROM pg_collation WHERE collname = 'tr-x-icu'"
	if rig.Scalar[int](t, admin, collations) == 0 {
		t.Skip("this PostgreSQL was built without ICU")
	}
	rig.Exec(t, admin, `CREATE DATABASE turkish TEMPLATE template0 ENCODING 'UTF8'
		LOCALE_PROVIDER icu ICU_LOCALE 'tr-TR'`)
	t.Cleanup(func() { rig.Exec(t, admin, "DROP DATABASE turkish WITH (FORCE)") })
	db := withOutbox(t, postgres.Open(cluster.DSN("turkish")))
	require.Equal(t, "ı", rig.Scalar[string](t, db, "SELECT lower('I')"))
	return db
}

// turkishConnection opens a database through connections whose collation is Turkish.
func turkishConnection(t *testing.T, dsn string) *gorm.DB {
	require.Contains(t, dsn, "?")
	db := withOutbox(t, mysql.Open(dsn+"&collation=utf8mb4_turkish_ci"))
	require.Equal(t, "ı", rig.Scalar[string](t, db, "SELECT lower('I')"))
	return db
}

// turkishTable opens a database in which a script has converted the table to a Turkish collation.
func turkishTable(t *testing.T, dsn string) *gorm.DB {
	db := turkishConnection(t, dsn)
	rig.Exec(t, db, "ALTER TABLE outbox CONVERT TO CHARACTER SET utf8mb4 COLLATE utf8mb4_turkish_ci")
	return db
}

// In Turkish, the lower case of I is a dotless ı.
func TestATurkishLocaleHidesNoSpelling(t *testing.T) {
	for name, open := range map[string]func(t *testing.T) *gorm.DB{
		"postgres":           turkishPostgres,
		"mysql connection":   func(t *testing.T) *gorm.DB { return turkishConnection(t, rig.MySQLDSN(t)) },
		"mysql table":        func(t *testing.T) *gorm.DB { return turkishTable(t, rig.MySQLDSN(t)) },
		"mariadb connection": func(t *testing.T) *gorm.DB { return turkishConnection(t, rig.MariaDBDSN(t)) },
		"mariadb table":      func(t *testing.T) *gorm.DB { return turkishTable(t, rig.MariaDBDSN(t)) },
	} {
		t.Run(name, func(t *testing.T) {
			db := open(t)
			spellings := []string{"info@shop.example", "Info@shop.example", "INFO@SHOP.EXAMPLE"}
			for i, to := range spellings {
				word, _, _ := strings.Cut(to, "@")
				key := word + ":" + strings.Repeat("7", i+1)
				rig.Enqueue(t, db, outbox.Message{
					Topic: "email", Recipient: to, IdempotencyKey: key, Payload: "for " + word,
				})
			}
			for _, to := range spellings {
				word, _, _ := strings.Cut(to, "@")
				for _, o := range []outbox.SearchOptions{
					{Text: to, Recipients: true}, {Text: to, Recipients: true, Words: true},
					{Text: word, Words: true}, {Text: word, Payloads: true},
				} {
					found, err := outbox.Search(db, o)
					require.NoError(t, err)
					require.Len(t, found.Records, len(spellings), "%+v", o)
				}
			}
			_, err := outbox.Redact(db, outbox.CancelOptions{
				Filter: outbox.Filter{Recipient: "Info@shop.example"},
			})
			require.NoError(t, err)
			for _, r := range rig.Records(t, db) {
				require.Empty(t, r.Recipient)
			}
		})
	}
}
