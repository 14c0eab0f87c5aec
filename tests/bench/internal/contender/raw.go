package contender

import (
	"context"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"
	"gorm.io/gorm"
)

// limits contains the limits of the database: pgx code with only a lease, a fence and batches. It
// has no retries, topics, maximum attempts or metrics. A library can at best come close to it.
var limits = []Definition{
	{
		Name: "raw-lease",
		About: "own pgx code: batched claim (the lease moves available_at, in the index) with " +
			"prefetch, fenced batched completion",
		Cases: []string{
			"A", "B", "C", "D", "E", "F-sent", "F-future", "F-plain", "X", "G1", "L", "net-",
		},
		Open: rawLease.open,
	},
	{
		Name: "raw-hot",
		About: "the same with the lease in no index and half-full pages; completion deletes " +
			"the row",
		Cases: []string{"C", "D", "X"}, Open: rawHot.open,
	},
	rawInGORM,
	rawByClaim,
}

// rawInGORM is the least that a message can add to a transaction of GORM, if its id is returned.
var rawInGORM = Definition{
	Name: "raw-gorm", About: "the insert of raw-lease through database/sql, returning the id",
	Cases: []string{"A", "L", "net-L"},
	Open: func(ctx context.Context, o Options) (Contender, error) {
		app, err := openApp(o)
		if err != nil {
			return nil, err
		}
		c, err := rawLease.open(ctx, o)
		return gormRaw{c, app}, err
	},
}

// gormRaw is raw-lease with the transactions of an app that uses GORM.
type gormRaw struct {
	Contender
	app app
}

// EnqueueTx inserts one row.
func (c gormRaw) EnqueueTx(ctx context.Context, n int) error {
	return c.app.order(ctx, n, func(tx *gorm.DB) error {
		row := tx.Statement.ConnPool.QueryRowContext(ctx, rawInsert+" RETURNING id", Payload(n))
		return row.Scan(new(int64))
	})
}

// Close closes both pools.
func (c gormRaw) Close() {
	c.app.Close()
	c.Contender.Close()
}

// rawQueue holds the SQL statements of a limit.
type rawQueue struct {
	schema   []string
	insert   string // $1 payload
	bulk     string // $1 payloads
	claim    string // $1 token, $2 limit; returns id and payload
	complete string // $1 ids, $2 tokens
	history  string // finishes all rows; empty if they are not kept
	finished string // see Store
}

const (
	rawBatch    = 1000
	rawHandlers = 4 // more does not help with a no-op handler on two cores
	rawFlush    = 5 * time.Millisecond
	rawPoll     = 50 * time.Millisecond
)

type raw struct {
	database
	rawQueue
}

func (q rawQueue) open(ctx context.Context, o Options) (Contender, error) {
	db, err := openDatabase(ctx, o, 3)
	return &raw{db, q}, err
}

// Setup creates the table and its index.
func (c *raw) Setup(ctx context.Context) error { return c.setup(ctx, c.schema...) }

// EnqueueTx inserts one row.
func (c *raw) EnqueueTx(ctx context.Context, n int) error {
	return c.order(ctx, n, func(tx pgx.Tx) error {
		_, err := tx.Exec(ctx, c.insert, Payload(n))
		return err
	})
}

// Bulk inserts all rows from one array.
func (c *raw) Bulk(ctx context.Context, from, to int) error {
	payloads := make([][]byte, 0, to-from)
	for n := from; n < to; n++ {
		payloads = append(payloads, Payload(n))
	}
	_, err := c.pool.Exec(ctx, c.bulk, payloads)
	return err
}

// rawClaim is a claimed row.
type rawClaim struct {
	id, token int64
	payload   []byte
}

// leases is the database side of a hand-written queue.
type leases interface {
	claimBatch(ctx context.Context) ([]rawClaim, error)
	completeBatch(ctx context.Context, ids, tokens []int64) error
}

// Drain delivers with drainRaw.
func (c *raw) Drain(ctx context.Context, w Work) error { return drainRaw(ctx, c, w) }

// drainRaw runs a goroutine that claims one batch ahead, several handlers, and a goroutine that
// completes messages.
func drainRaw(ctx context.Context, c leases, w Work) error {
	claimed, handled := make(chan rawClaim, rawBatch), make(chan rawClaim, rawBatch)
	var claimErr, completeErr error
	var handlers, ends sync.WaitGroup
	ends.Go(func() { claimErr = claimAll(ctx, c, claimed) })
	for range max(w.Concurrency, rawHandlers) {
		handlers.Go(func() {
			for m := range claimed {
				w.Handle(ctx, m.payload)
				handled <- m
			}
		})
	}
	ends.Go(func() { completeErr = completeAll(context.WithoutCancel(ctx), c, handled) })
	handlers.Wait()
	close(handled)
	ends.Wait()
	if claimErr != nil {
		return claimErr
	}
	return completeErr
}

func claimAll(ctx context.Context, c leases, claimed chan<- rawClaim) error {
	defer close(claimed)
	for ctx.Err() == nil {
		// A cancelled claim could have taken leases, so it always finishes.
		batch, err := c.claimBatch(context.WithoutCancel(ctx))
		if err != nil {
			return err
		}
		for _, m := range batch {
			claimed <- m
		}
		if len(batch) == 0 {
			pause(ctx, rawPoll)
		}
	}
	return nil
}

func (c *raw) claimBatch(ctx context.Context) ([]rawClaim, error) {
	token := rand.Int64()
	rows, err := c.pool.Query(ctx, c.claim, token, rawBatch)
	if err != nil {
		return nil, err
	}
	batch := make([]rawClaim, 0, rawBatch)
	for rows.Next() {
		m := rawClaim{token: token}
		if err := rows.Scan(&m.id, &m.payload); err != nil {
			return nil, err
		}
		batch = append(batch, m)
	}
	return batch, rows.Err()
}

func (c *raw) completeBatch(ctx context.Context, ids, tokens []int64) error {
	_, err := c.pool.Exec(ctx, c.complete, ids, tokens)
	return err
}

// completeAll continues after an error, because the handlers wait for it.
func completeAll(ctx context.Context, c leases, handled <-chan rawClaim) (err error) {
	for first := range handled {
		ids, tokens := []int64{first.id}, []int64{first.token}
		flush := time.NewTimer(rawFlush)
		for waiting := true; waiting && len(ids) < rawBatch; {
			select {
			case m, open := <-handled:
				if waiting = open; open {
					ids, tokens = append(ids, m.id), append(tokens, m.token)
				}
			case <-flush.C:
				waiting = false
			}
		}
		flush.Stop()
		if failed := c.completeBatch(ctx, ids, tokens); failed != nil {
			err = failed
		}
	}
	return err
}

// Background copies one row. The copies are finished or due later, depending on kind.
func (c *raw) Background(ctx context.Context, kind Background, rows int) error {
	if err := c.Bulk(ctx, template, template+1); err != nil {
		return err
	}
	others := map[string]string{}
	if kind == FutureRows {
		others["available_at"] = "available_at + random() * interval '30 days'"
		if _, err := c.pool.Exec(
			ctx, "UPDATE raw_messages SET available_at = available_at + interval '1 day'",
		); err != nil {
			return err
		}
	}
	if kind == SentRows {
		if _, err := c.pool.Exec(ctx, c.history); err != nil {
			return err
		}
	}
	return c.multiply(ctx, "raw_messages", rows, others)
}

// Store returns the only table.
func (c *raw) Store() Store {
	return Store{Table: "raw_messages", Number: "(payload->>'n')::bigint", Finished: c.finished}
}
