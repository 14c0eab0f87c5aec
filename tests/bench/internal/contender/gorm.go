package contender

import (
	"context"
	"time"

	"gorm.io/driver/mysql"
	"gorm.io/driver/postgres"
	"gorm.io/gorm"
	"gorm.io/gorm/logger"
)

// app is an application that uses GORM with its default settings and a sufficiently large pool.
type app struct {
	db    *gorm.DB
	mysql bool
}

// order is the model of the app.
type order struct {
	ID        int64
	Customer  string
	Total     int64
	CreatedAt time.Time
}

func openApp(o Options) (app, error) {
	dialector := postgres.Open(o.DSN)
	if o.MySQL {
		dialector = mysql.Open(o.DSN)
	}
	db, err := gorm.Open(dialector, &gorm.Config{Logger: logger.Discard})
	if err != nil {
		return app{}, err
	}
	pool, err := db.DB()
	if err != nil {
		return app{}, err
	}
	pool.SetMaxOpenConns(o.Conns)
	// With the default of two, most transactions would open a new connection.
	pool.SetMaxIdleConns(o.Conns)
	return app{db, o.MySQL}, nil
}

// Close closes the pool.
func (a app) Close() {
	if pool, err := a.db.DB(); err == nil {
		_ = pool.Close() // the process is about to end
	}
}

const mysqlOrders = `CREATE TABLE orders (
	id bigint AUTO_INCREMENT PRIMARY KEY, customer text NOT NULL, total bigint NOT NULL, created_at datetime(6) NOT NULL)`

// mysqlNumber is the Store.Number of a column named payload.
const mysqlNumber = `CAST(JSON_EXTRACT(payload, '$.n') AS SIGNED)`

func (a app) setup(ctx context.Context) error {
	if a.mysql {
		return a.db.WithContext(ctx).Exec(mysqlOrders).Error
	}
	return a.db.WithContext(ctx).Exec(ordersSchema).Error
}

// order runs a transaction with a row of the app. add adds the message, if it is not nil.
func (a app) order(ctx context.Context, n int, add func(tx *gorm.DB) error) error {
	return a.db.WithContext(ctx).Transaction(func(tx *gorm.DB) error {
		if err := tx.Create(&order{
			Customer: customer(n), Total: int64(n),
		}).Error; err != nil || add == nil {
			return err
		}
		return add(tx)
	})
}
