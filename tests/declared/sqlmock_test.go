package declared

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"testing"

	"github.com/DATA-DOG/go-sqlmock"
	"github.com/gorm-outbox/outbox"
	"github.com/stretchr/testify/require"
	"gorm.io/driver/mysql"
	"gorm.io/driver/postgres"
	"gorm.io/gorm"
)

// The recipe for go-sqlmock in docs/testing.md.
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

func TestABatchOfModelsSendsSQLMockNoFurtherQuery(t *testing.T) {
	conn, mock, err := sqlmock.New()
	require.NoError(t, err)
	defer conn.Close()
	db, err := gorm.Open(mysql.New(mysql.Config{Conn: conn, SkipInitializeWithVersion: true}))
	require.NoError(t, err)
	require.NoError(t, db.Use(outbox.Plugin{SkipMigrate: true}))
	mock.ExpectBegin()
	mock.ExpectExec("INSERT INTO .?silent_rows").WillReturnResult(sqlmock.NewResult(1, 2))
	mock.ExpectCommit()

	rows := make([]silentRow, 2)
	require.NoError(t, db.Create(rows).Error)
	require.EqualValues(t, 2, rows[1].ID)
	require.NoError(t, mock.ExpectationsWereMet())
}

type silentRow struct{ ID, Total int64 }

func (*silentRow) OutboxMessages(context.Context, outbox.Change) ([]outbox.Message, error) {
	return nil, nil
}

// failing is a driver that cannot connect, with an error that has no code.
type failing struct{}

var errHandshake = errors.New("unknown authentication plugin")

func (failing) Connect(context.Context) (driver.Conn, error) { return nil, errHandshake }
func (failing) Open(string) (driver.Conn, error)             { return nil, errHandshake }
func (failing) Driver() driver.Driver                        { return failing{} }

func TestSkipMigrateDoesNotHideAnErrorOfARealDriver(t *testing.T) {
	conn := sql.OpenDB(failing{})
	defer conn.Close()
	dialector := mysql.New(mysql.Config{Conn: conn, SkipInitializeWithVersion: true})
	db, err := gorm.Open(dialector, &gorm.Config{DisableAutomaticPing: true})
	require.NoError(t, err)
	require.ErrorIs(t, db.Use(outbox.Plugin{SkipMigrate: true}), errHandshake)
}
