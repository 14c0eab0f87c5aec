package contender

import (
	"context"
	"errors"
)

// plain contains the transactions without a message. The cost of an enqueue is measured against
// them.
var plain = []Definition{
	{
		Name: "no-outbox-gorm", About: "the same GORM transaction without a message",
		Cases: []string{"A", "L8", "net-L8", "mysql-L8", "mysql-net-L8", "mariadb-L8"},
		Open: func(_ context.Context, o Options) (Contender, error) {
			app, err := openApp(o)
			return withoutGORM{app: app}, err
		},
	},
	{
		Name: "no-outbox-pgx", About: "the same pgx transaction without a message",
		Cases: []string{"A", "L8", "net-L8"},
		Open: func(ctx context.Context, o Options) (Contender, error) {
			db, err := openDatabase(ctx, o, 1)
			return withoutPgx{database: db}, err
		},
	},
}

// silent implements the methods that need messages.
type silent struct{}

// Bulk is not supported.
func (silent) Bulk(context.Context, int, int) error { return errors.ErrUnsupported }

// Drain is not supported.
func (silent) Drain(context.Context, Work) error { return errors.ErrUnsupported }

// Store returns the zero value because there are no messages.
func (silent) Store() Store { return Store{} }

type withoutGORM struct {
	silent
	app
}

// Setup makes the app's table.
func (c withoutGORM) Setup(ctx context.Context) error { return c.setup(ctx) }

// EnqueueTx writes the app's row alone.
func (c withoutGORM) EnqueueTx(ctx context.Context, n int) error { return c.order(ctx, n, nil) }

type withoutPgx struct {
	silent
	database
}

// Setup makes the app's table.
func (c withoutPgx) Setup(ctx context.Context) error { return c.setup(ctx) }

// EnqueueTx writes the app's row alone.
func (c withoutPgx) EnqueueTx(ctx context.Context, n int) error { return c.order(ctx, n, nil) }
