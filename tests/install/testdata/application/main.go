// Command application is a small GORM application that prints, as a JSON object, what it observes of
// its own rows, statements and connections. Its arguments are an engine, a DSN, and optionally a DSN
// on which the response to each transfer is lost.
package main

import (
	"context"
	"database/sql"
	"encoding/json"
	"fmt"
	"log"
	"os"

	"github.com/glebarez/sqlite"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/jackc/pgx/v5/stdlib"
	"gorm.io/driver/mysql"
	"gorm.io/driver/postgres"
	"gorm.io/gorm"
	"gorm.io/gorm/logger"
)

const connections = 4

// outbox.go replaces these two.
var (
	install = func(*gorm.DB) {}
	start   = func(*gorm.DB) (stop func()) { return func() {} }
)

// observed maps the name of an observation to its value.
var observed = map[string]string{}

func main() {
	engine := os.Args[1]
	db := open(engine, os.Args[2])
	stop := start(db)
	observeRows(db)
	if len(os.Args) > 3 {
		observeLostResponses(db, engine, os.Args[3])
	}
	stop()
	observeConnections(db)
	check(json.NewEncoder(os.Stdout).Encode(observed))
}

func open(engine, dsn string) *gorm.DB {
	dialector := map[string]func(string) gorm.Dialector{
		"sqlite": sqlite.Open, "postgres": postgres.Open, "pgxpool": onPgxpool, "mysql": mysql.Open,
	}[engine](dsn)
	db := must(gorm.Open(dialector, &gorm.Config{Logger: logger.Discard}))
	if engine != "pgxpool" {
		must(db.DB()).SetMaxOpenConns(connections)
		must(db.DB()).SetMaxIdleConns(connections)
	}
	install(db)
	return db
}

func onPgxpool(dsn string) gorm.Dialector {
	config := must(pgxpool.ParseConfig(dsn))
	config.MaxConns = connections
	pool := must(pgxpool.NewWithConfig(context.Background(), config))
	return postgres.New(postgres.Config{Conn: stdlib.OpenDBFromPool(pool)})
}

// Wallet is changed by a statement that must not run twice.
type Wallet struct{ ID, Balance int64 }

// observeLostResponses runs a transfer without arguments, and one whose argument the driver puts
// into its text. Each has its own pool, so that only its own response is lost.
func observeLostResponses(db *gorm.DB, engine, dsn string) {
	check(db.AutoMigrate(&Wallet{}))
	check(db.Create([]Wallet{{ID: 1}, {ID: 2}}).Error)
	inline := "&default_query_exec_mode=simple_protocol"
	if engine == "mysql" {
		inline = "&interpolateParams=true"
	}
	const transfer = "UPDATE wallets SET balance = balance + 10 WHERE id = "
	for id, err := range map[int]error{
		1: open(engine, dsn).Exec(transfer + "1").Error,
		2: open(engine, dsn+inline).Exec(transfer+"?", 2).Error,
	} {
		var wallet Wallet
		check(db.Take(&wallet, id).Error)
		name := fmt.Sprint("lost response ", id)
		observed[name] = fmt.Sprintf("balance %d, failed %t", wallet.Balance, err != nil)
	}
}

// sessionState has queries that return names and values of what a connection keeps between uses.
var sessionState = map[string][]string{
	"postgres": {
		"SELECT name, setting FROM pg_settings",
		"SELECT 'subscriptions', count(*) FROM pg_listening_channels()",
		"SELECT 'advisory locks', count(*) FROM pg_locks WHERE locktype = 'advisory' AND pid = pg_backend_pid()",
		"SELECT 'temporary tables', count(*) FROM pg_class WHERE relnamespace = pg_my_temp_schema()",
		"SELECT 'open transactions', count(*) FROM pg_stat_activity " +
			"WHERE datname = current_database() AND state LIKE 'idle in transaction%'",
	},
	"mysql": {
		"SHOW SESSION VARIABLES WHERE Variable_name NOT IN " + // these change with every statement
			"('timestamp', 'pseudo_thread_id', 'identity', 'last_insert_id', 'statement_id')",
		"SELECT concat('@', variable_name), 'set' FROM performance_schema.user_variables_by_thread " +
			"WHERE thread_id = ps_current_thread_id()",
		"SELECT 'locks', count(*) FROM performance_schema.metadata_locks " +
			"WHERE owner_thread_id = ps_current_thread_id() AND NOT object_schema <=> 'performance_schema'",
	},
	"sqlite": {
		"SELECT 'busy_timeout', * FROM pragma_busy_timeout", "SELECT 'cache_size', * FROM pragma_cache_size",
		"SELECT 'foreign_keys', * FROM pragma_foreign_keys", "SELECT 'journal_mode', * FROM pragma_journal_mode",
		"SELECT 'locking_mode', * FROM pragma_locking_mode", "SELECT 'query_only', * FROM pragma_query_only",
		"SELECT 'secure_delete', * FROM pragma_secure_delete", "SELECT 'synchronous', * FROM pragma_synchronous",
		"SELECT 'temporary tables', count(*) FROM sqlite_temp_master",
	},
}

// observeConnections holds all connections at once, and notes each value that any of them has.
func observeConnections(db *gorm.DB) {
	ctx := context.Background()
	for range connections {
		conn := must(must(db.DB()).Conn(ctx))
		defer conn.Close()
		for _, query := range sessionState[db.Name()] {
			rows := must(conn.QueryContext(ctx, query))
			for rows.Next() {
				var name string
				var value sql.NullString
				check(rows.Scan(&name, &value))
				observed[fmt.Sprintf("connection: %s = %s", name, value.String)] = "seen"
			}
			check(rows.Err())
		}
	}
}

func check(err error) {
	if err != nil {
		log.Panic(err)
	}
}

func must[T any](v T, err error) T {
	check(err)
	return v
}
