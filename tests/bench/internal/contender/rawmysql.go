package contender

import (
	"context"
	"database/sql"
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"

	"gorm.io/gorm"
)

// mysqlLimits contains what raw-lease is on PostgreSQL, for MySQL and MariaDB.
var mysqlLimits = []Definition{
	{
		Name: "raw-mysql", About: "own database/sql code: batched claim, fenced batched completion",
		Cases: []string{"mysql-", "mariadb-"}, Open: rawMySQL{}.open,
	},
	{
		Name: "raw-mysql-ids", About: "the same, storing a provider's id in an indexed column",
		Cases: []string{"mysql-C1", "mariadb-C1"}, Open: rawMySQL{ids: true}.open,
	},
}

// rawMySQL is a hand-written queue in an app that uses GORM for its own rows.
type rawMySQL struct {
	app
	pool *sql.DB
	ids  bool
}

func (r rawMySQL) open(_ context.Context, o Options) (_ Contender, err error) {
	if r.app, err = openApp(o); err != nil {
		return nil, err
	}
	r.pool, err = r.db.DB()
	return r, err
}

// Setup creates the tables.
func (r rawMySQL) Setup(ctx context.Context) error {
	if err := r.setup(ctx); err != nil {
		return err
	}
	ids := ""
	if r.ids {
		ids = "external_id varchar(255), KEY raw_messages_external (external_id),"
	}
	_, err := r.pool.ExecContext(ctx, `
CREATE TABLE raw_messages (
	id bigint AUTO_INCREMENT PRIMARY KEY,
	payload json NOT NULL,
	available_at datetime(6) NOT NULL,
	attempts integer NOT NULL DEFAULT 0,
	leased_until datetime(6),
	token bigint,
	done_at datetime(6), `+ids+`
	KEY raw_messages_claim (done_at, available_at, id))`)
	return err
}

// EnqueueTx inserts one row.
func (r rawMySQL) EnqueueTx(ctx context.Context, n int) error {
	return r.order(ctx, n, func(tx *gorm.DB) error {
		return insertMySQL(ctx, tx.Statement.ConnPool, n, n+1)
	})
}

// Bulk inserts all rows with one statement.
func (r rawMySQL) Bulk(ctx context.Context, from, to int) error {
	return insertMySQL(ctx, r.pool, from, to)
}

func insertMySQL(ctx context.Context, pool gorm.ConnPool, from, to int) error {
	payloads := make([]any, 0, to-from)
	for n := from; n < to; n++ {
		payloads = append(payloads, string(Payload(n)))
	}
	_, err := pool.ExecContext(ctx, "INSERT INTO raw_messages (payload, available_at) VALUES "+
		strings.Repeat(", (?, utc_timestamp(6))", to-from)[2:], payloads...)
	return err
}

// Drain delivers with drainRaw.
func (r rawMySQL) Drain(ctx context.Context, w Work) error { return drainRaw(ctx, r, w) }

// Store returns the only table.
func (rawMySQL) Store() Store {
	return Store{Table: "raw_messages", Number: mysqlNumber, Finished: rawLease.finished}
}

func (r rawMySQL) transaction(ctx context.Context, do func(*sql.Tx) error) error {
	tx, err := r.pool.BeginTx(ctx, &sql.TxOptions{Isolation: sql.LevelReadCommitted})
	if err != nil {
		return err
	}
	if err := do(tx); err != nil {
		_ = tx.Rollback() // the first error counts
		return err
	}
	return tx.Commit()
}

func (r rawMySQL) claimBatch(ctx context.Context) (batch []rawClaim, err error) {
	token := rand.Int64()
	err = r.transaction(ctx, func(tx *sql.Tx) error {
		rows, err := tx.QueryContext(ctx, `
SELECT id, payload FROM raw_messages FORCE INDEX (raw_messages_claim)
WHERE done_at IS NULL AND available_at <= utc_timestamp(6)
	AND (leased_until IS NULL OR leased_until <= utc_timestamp(6))
ORDER BY available_at, id LIMIT ? FOR UPDATE SKIP LOCKED`, rawBatch)
		if err != nil {
			return err
		}
		defer rows.Close()
		var ids []int64
		for rows.Next() {
			m := rawClaim{token: token}
			if err := rows.Scan(&m.id, &m.payload); err != nil {
				return err
			}
			ids, batch = append(ids, m.id), append(batch, m)
		}
		if err := rows.Err(); err != nil || len(ids) == 0 {
			return err
		}
		_, err = tx.ExecContext(ctx, `
UPDATE raw_messages FORCE INDEX (PRIMARY)
SET leased_until = utc_timestamp(6) + interval 1 minute, token = ?, attempts = attempts + 1
WHERE id IN `+list(ids), token)
		return err
	})
	return batch, err
}

// completeBatch runs one statement for each claim. With ids, the server makes them up, so that they
// cost only what storing them does.
func (r rawMySQL) completeBatch(ctx context.Context, ids, tokens []int64) error {
	byToken := map[int64][]int64{}
	for i, token := range tokens {
		byToken[token] = append(byToken[token], ids[i])
	}
	external := ""
	if r.ids {
		external = ", external_id = md5(id)"
	}
	return r.transaction(ctx, func(tx *sql.Tx) error {
		for token, ids := range byToken {
			if _, err := tx.ExecContext(ctx, fmt.Sprintf(`
UPDATE raw_messages FORCE INDEX (PRIMARY) SET done_at = utc_timestamp(6), token = NULL, leased_until = NULL%s
WHERE id IN %s AND token = ?`, external, list(ids)), token); err != nil {
				return err
			}
		}
		return nil
	})
}

// list is a list of ids as SQL.
func list(ids []int64) string {
	texts := make([]string, len(ids))
	for i, id := range ids {
		texts[i] = strconv.FormatInt(id, 10)
	}
	return "(" + strings.Join(texts, ",") + ")"
}
