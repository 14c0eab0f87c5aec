package declared

import (
	"testing"

	"github.com/DATA-DOG/go-sqlmock"
	"github.com/gorm-outbox/outbox"
	"github.com/stretchr/testify/require"
	"gorm.io/driver/mysql"
	"gorm.io/driver/postgres"
	"gorm.io/gorm"
)

// The recipe for go-sqlmock in docs/application.md.
func TestEnqueueWithSQLMock(t *testing.T) {
	for _, dialect := range []string{"postgres", "mysql"} {
		conn, mock, err := sqlmock.New()
		require.NoError(t, err)
		defer conn.Close()
		dialector := postgres.New(postgres.Config{Conn: conn})
		if dialect == "mysql" {
			dialector = mysql.New(mysql.Config{Conn: conn, SkipInitializeWithVersion: true})
		}
		db, err := gorm.Open(dialector)
		require.NoError(t, err)

		require.NoError(t, db.Use(outbox.Plugin{SkipMigrate: true}))
		mock.ExpectBegin()
		if db.Name() == "mysql" {
			mock.ExpectExec("INSERT INTO .?outbox").WillReturnResult(sqlmock.NewResult(1, 1))
		} else {
			mock.ExpectQuery("INSERT INTO .?outbox").WillReturnRows(sqlmock.NewRows([]string{"id"}).AddRow(1))
		}
		mock.ExpectCommit()

		require.NoError(t, db.Transaction(func(tx *gorm.DB) error {
			_, err := outbox.Enqueue(tx, outbox.Message{Topic: "email"})
			return err
		}), dialect)
		require.NoError(t, mock.ExpectationsWereMet())
	}
}

func TestSkipMigrateDoesNotHideAClosedDatabase(t *testing.T) {
	conn, _, err := sqlmock.New()
	require.NoError(t, err)
	db, err := gorm.Open(mysql.New(mysql.Config{Conn: conn, SkipInitializeWithVersion: true}))
	require.NoError(t, err)
	_ = conn.Close() // which the mock does not expect
	require.ErrorContains(t, db.Use(outbox.Plugin{SkipMigrate: true}), "database is closed")
}
