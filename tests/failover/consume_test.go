package failover

import (
	"cmp"
	"context"
	"regexp"
	"testing"
	"time"

	driver "github.com/go-sql-driver/mysql"
	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/internal/testnet"
	"github.com/gorm-outbox/outbox/tests/internal/proxy"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/driver/mysql"
	"gorm.io/gorm"
)

// proxiedInbox returns a new database whose connections go through a proxy.
func proxiedInbox(t *testing.T, engine string) (*gorm.DB, *proxy.Proxy) {
	if engine == "postgres" {
		r := rig.New(t)
		network, err := proxy.New(r.Addr())
		require.NoError(t, err)
		return r.Open(rig.Through(network.Addr())), network
	}
	config, err := driver.ParseDSN(rig.MariaDBDSN(t))
	require.NoError(t, err)
	network, err := proxy.New(config.Addr)
	require.NoError(t, err)
	config.Addr = network.Addr()
	db := rig.OpenGorm(t, mysql.Open(config.FormatDSN()), gorm.Config{})
	require.NoError(t, db.Use(outbox.Plugin{}))
	return db, network
}

func TestWhenConsumeIgnoresItsDeadlineOnASilentConnection(t *testing.T) {
	for _, c := range []struct {
		engine, statement string
		result            error // of the handler
		hangs             bool
	}{
		{"postgres", "SELECT 4711", nil, false},
		{"postgres", "RELEASE SAVEPOINT", nil, true},
		{"postgres", "ROLLBACK TO", rig.ErrUndo, true},
		{"postgres", "commit", nil, false},
		{"postgres", "rollback", rig.ErrUndo, false},
		{"mariadb", "SELECT 4711", nil, false},
		{"mariadb", "RELEASE SAVEPOINT", nil, true},
		{"mariadb", "ROLLBACK TO", rig.ErrUndo, true},
		{"mariadb", "COMMIT", nil, true},
		{"mariadb", "ROLLBACK$", rig.ErrUndo, true},
	} {
		t.Run(c.engine+"/"+c.statement, func(t *testing.T) {
			t.Parallel()
			db, network := proxiedInbox(t, c.engine)
			defer network.Close()
			ctx, expire := testnet.Expiring(t)
			statement := regexp.MustCompile(c.statement)
			network.OnClient(func(chunk []byte) {
				if statement.Match(chunk) {
					network.SwallowReplies(true)
					expire()
				}
			})
			ended := make(chan error, 1)
			go func() { ended <- consumeOrder(ctx, db, c.result) }()
			rig.Wait(t, "the connection goes silent", ctx.Done())
			if c.hangs {
				rig.Pass(200 * time.Millisecond)
				require.Empty(t, ended)
				network.Cut()
			}
			require.Error(t, rig.Wait(t, "Consume returns", ended))
		})
	}
}

// consumeOrder passes a message to a handler that runs a query and then returns result.
func consumeOrder(ctx context.Context, db *gorm.DB, result error) error {
	handler := outbox.Define[int](rig.Orders, "placed").Consume(db, "warehouse",
		func(tx *gorm.DB, _ int, _ outbox.Delivery) error { return cmp.Or(tx.Exec("SELECT 4711").Error, result) })
	_, err := handler.Send(ctx, outbox.Delivery{Topic: rig.Orders, Type: "placed", MessageID: "m1", Payload: []byte("7")})
	return err
}
