package main

import (
	"os"
	"path/filepath"
	"strings"

	"github.com/glebarez/sqlite"
	"github.com/gorm-outbox/outbox"
	"gorm.io/driver/mysql"
	"gorm.io/driver/postgres"
	"gorm.io/gorm"
	"gorm.io/gorm/logger"
	"gorm.io/gorm/schema"
)

// The tour may run on any database, so its tables have distinct names. An application can use
// outbox.Plugin{}, whose table is "outbox".
var plugin = outbox.Plugin{
	Table: "outbox_example",
	Route: outbox.RouteByType(map[string][]string{typeChanged: {topicEmail, topicOrders}}),
	// WhatsApp reports most failures after it has accepted the message.
	Undelivered: map[string]func(*gorm.DB, outbox.Record) error{topicWhatsApp: mailInstead},
}

// shopTables is the prefix of the tables of the shop.
const shopTables = "outbox_example_"

// sqliteOptions configure SQLite for several concurrent writers. With WAL, readers do not block the
// writer. With the busy timeout, writers wait for each other. Immediate transactions take the write
// lock when they begin. A deferred transaction that reads first and writes later fails without
// waiting if another transaction wrote in between.
const sqliteOptions = "?_txlock=immediate&_pragma=journal_mode(WAL)&_pragma=busy_timeout(5000)"

// connect opens "sqlite:FILE" as SQLite, "mysql:DSN" and "…@tcp(…)/…" as MySQL or MariaDB, and
// every other DSN as PostgreSQL.
func connect(dsn string) (*gorm.DB, error) {
	dialector := postgres.Open(dsn)
	if file, ok := strings.CutPrefix(dsn, "sqlite:"); ok {
		dialector = sqlite.Open(file + sqliteOptions)
	}
	if options, ok := strings.CutPrefix(dsn, "mysql:"); ok || strings.Contains(dsn, "@tcp(") {
		dialector = mysql.Open(options)
	}
	return gorm.Open(dialector, &gorm.Config{
		NamingStrategy: schema.NamingStrategy{TablePrefix: shopTables},
		Logger:         logger.Discard, // main prints every error once
	})
}

// install prepares the database at the start of the application. The plugin creates its own tables.
func install(db *gorm.DB) error {
	if err := db.Use(plugin); err != nil {
		return err
	}
	return db.AutoMigrate(&Product{}, &Order{}, &Pick{}, &OptOut{})
}

// wipe drops the tables of an earlier tour and nothing else.
func wipe(db *gorm.DB) error {
	return db.Migrator().DropTable(
		&Order{}, &Product{}, &Pick{}, &OptOut{}, plugin.Table, plugin.Table+"_processed",
		plugin.Table+"_lanes", plugin.Table+"_minutes", plugin.Table+"_operations",
		plugin.Table+"_workers", plugin.Table+"_handlers")
}

func disconnect(db *gorm.DB) error {
	pool, err := db.DB()
	if err != nil {
		return err
	}
	return pool.Close()
}

// temporary returns the DSN of an SQLite database in a new directory, and a function that removes
// it.
func temporary() (dsn string, remove func() error, err error) {
	dir, err := os.MkdirTemp("", "outbox-example-")
	if err != nil {
		return "", nil, err
	}
	return "sqlite:" + filepath.Join(dir, "shop.db"), func() error { return os.RemoveAll(dir) }, nil
}
