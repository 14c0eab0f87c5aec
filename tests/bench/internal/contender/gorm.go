package contender

import (
	"cmp"
	"context"
	"fmt"
	"strings"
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
	light bool // see Options
}

// order is the model of the app.
type order struct {
	ID        int64
	Customer  string
	Total     int64
	CreatedAt time.Time
}

func dialectorFor(o Options) (gorm.Dialector, error) {
	switch {
	case o.Light:
		return countingDialector(o)
	case o.MySQL:
		return mysql.Open(o.DSN), nil
	default:
		return postgres.Open(o.DSN), nil
	}
}

func openApp(o Options) (app, error) {
	dialector, err := dialectorFor(o)
	if err != nil {
		return app{}, err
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
	return app{db, o.MySQL, o.Light}, nil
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

// multiplyOnMySQL is like database.multiply.
func (a app) multiplyOnMySQL(
	ctx context.Context, table string, rows int, others map[string]string,
) error {
	db := a.db.WithContext(ctx)
	var names []string
	err := db.Raw(`
SELECT column_name FROM information_schema.columns
WHERE table_schema = database() AND table_name = ? AND extra <> 'auto_increment'
	AND coalesce(generation_expression, '') = ''`, table).Scan(&names).Error
	values := make([]string, len(names))
	for i, name := range names {
		names[i] = "`" + name + "`"
		values[i] = cmp.Or(others[name], names[i])
	}
	double := fmt.Sprintf("INSERT INTO %s (%s) SELECT %s FROM %[1]s LIMIT ?",
		table, strings.Join(names, ", "), strings.Join(values, ", "))
	for stored := 1; stored <= rows && err == nil; stored *= 2 {
		err = db.Exec(double, rows+1-stored).Error
	}
	return err
}

// order runs a transaction with a row of the app. add adds the message, if it is not nil.
func (a app) order(ctx context.Context, n int, add func(tx *gorm.DB) error) error {
	return a.db.WithContext(ctx).Transaction(func(tx *gorm.DB) error {
		if a.light {
			return add(tx)
		}
		if err := tx.Create(&order{
			Customer: customer(n), Total: int64(n),
		}).Error; err != nil || add == nil {
			return err
		}
		return add(tx)
	})
}
