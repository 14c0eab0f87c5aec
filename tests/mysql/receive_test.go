package mysql

import (
	"context"
	"log/slog"
	"strings"
	"testing"

	driver "github.com/go-sql-driver/mysql"
	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/gorm-outbox/outbox/transports/receive"
	"github.com/stretchr/testify/require"
	"gorm.io/driver/mysql"
	"gorm.io/gorm"
)

// firstFailure keeps the first line of a receiver's log, and then stops the receiver.
type firstFailure struct {
	strings.Builder
	stop func()
}

func (f *firstFailure) Write(line []byte) (int, error) {
	f.stop()
	return f.Builder.Write(line)
}

// failToConsume returns what is logged when a handler begins its own transaction.
func failToConsume(t *testing.T, db *gorm.DB) string {
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	log := &firstFailure{stop: stop}
	handler := outbox.TransportFunc(func(ctx context.Context, d outbox.Delivery) (string, error) {
		return "", db.WithContext(ctx).Transaction(func(tx *gorm.DB) error {
			_, err := outbox.ConsumeOnce(tx, "warehouse", d.MessageID, func(*gorm.DB) error { return nil })
			return err
		})
	})
	cfg := receive.Config{Logger: slog.New(slog.NewTextHandler(log, nil))}
	require.ErrorIs(t, receive.Handle(ctx, cfg, handler, outbox.Delivery{MessageID: "1"}), context.Canceled)
	return log.String()
}

// The suite's MariaDB has no accounts. TestClassify has its numbers.
func TestAnEventWaitsWhileTheAccountIsRefused(t *testing.T) {
	config, err := driver.ParseDSN(rig.MySQLDSN(t))
	require.NoError(t, err)
	owner := rig.OpenGorm(t, mysql.Open(config.FormatDSN()), gorm.Config{})
	require.NoError(t, outbox.Plugin{}.Migrate(owner))
	config.User, config.Passwd = config.DBName, "secret"
	rig.Exec(t, owner, "CREATE USER "+config.User+" IDENTIFIED BY 'secret'")
	t.Cleanup(func() { rig.Exec(t, owner, "DROP USER "+config.User) })
	rig.Exec(t, owner, "GRANT SELECT, INSERT, UPDATE, DELETE ON "+config.DBName+".* TO "+config.User)
	db := rig.OpenGorm(t, mysql.Open(config.FormatDSN()), gorm.Config{})
	require.NoError(t, db.Use(outbox.Plugin{}))
	pool, err := db.DB()
	require.NoError(t, err)
	pool.SetMaxIdleConns(0)
	alter := func(change string) { rig.Exec(t, owner, "ALTER USER "+config.User+" "+change) }
	const waits = `event waits for the database.* code="code `

	alter("ACCOUNT LOCK")
	require.Regexp(t, waits+"3118", failToConsume(t, db))
	alter("PASSWORD EXPIRE ACCOUNT UNLOCK")
	require.Regexp(t, waits+"1862", failToConsume(t, db))
	alter("IDENTIFIED BY 'another' FAILED_LOGIN_ATTEMPTS 1 PASSWORD_LOCK_TIME 1")
	require.Error(t, pool.Ping())
	require.Regexp(t, waits+"3955", failToConsume(t, db))
}
