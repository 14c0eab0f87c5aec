package main

import (
	"context"
	"fmt"
	"math"

	"github.com/gorm-outbox/outbox"
	"gorm.io/gorm"
)

var cancelCommand = command{
	name: "cancel",
	does: "cancel pending messages",
	body: `
Cancels the pending messages that match all filters, earliest due first. Messages that are in
flight or finished are not affected.

Workers can keep running. The command uses short transactions of 1000 records, with delays
between them. If it is interrupted, completed transactions stay in effect.

With --blocking, it cancels dead messages that block their ordering keys, which unblocks those
keys.

If several tenants use the same --key, also set --tenant.

JSON: {cancelled, dry_run, complete}.`,
	example: "outbox cancel --tenant acme --key reminder:invoice-17\noutbox cancel --topic email " +
		"--type newsletter --dry-run",
	setup: func(c *call) func(ctx context.Context) error {
		var f outbox.Filter
		var dryRun bool
		c.filterFlags(&f)
		c.text(&f.IdempotencyKey, "key", "only this idempotency `KEY`")
		c.flags.BoolVar(&f.All, "all", false, "all pending messages")
		c.number(&f.Limit, "limit", "at most `N` messages; default: no limit", math.MaxInt)
		c.flags.BoolVar(&dryRun, "dry-run", false, "count the messages and change nothing")
		return func(ctx context.Context) error { return c.cancel(ctx, f, dryRun) }
	},
}

func (c *call) cancel(ctx context.Context, f outbox.Filter, dryRun bool) error {
	if err := checkFilter(f); err != nil {
		return err
	}
	return c.database(ctx, func(db *gorm.DB) error {
		n, err := c.change(db, outbox.Operation{Action: "cancel", Filter: f}, dryRun,
			func(db *gorm.DB, progress func(done int64)) (int64, error) {
				return c.cancelOrCount(
					db, outbox.CancelOptions{Filter: f, DryRun: dryRun, Progress: progress},
				)
			})
		if err == nil && n == 0 {
			err = nothingError(
				`no message was cancelled: no pending message matches; see "outbox explain ID"`,
			)
		}
		return c.report(tally{done: "cancelled", count: n, dryRun: dryRun, err: err})
	})
}

func (c *call) cancelOrCount(db *gorm.DB, o outbox.CancelOptions) (int64, error) {
	if o.Filter.IdempotencyKey != "" && !o.DryRun {
		return c.cancelOnce(db, o.Filter)
	}
	return c.plugin.CancelAll(db, o)
}

// cancelOnce cancels the messages with an idempotency key in one transaction. It cancels none if
// the key belongs to several tenants.
func (c *call) cancelOnce(db *gorm.DB, f outbox.Filter) (n int64, err error) {
	err = db.Transaction(func(tx *gorm.DB) (err error) {
		n, err = c.plugin.Cancel(tx, f)
		if err == nil && f.IdempotencyKey != "" && n > 1 {
			err = usageError(fmt.Sprintf("the key is used by %d tenants; set --tenant", n))
		}
		return err
	})
	if err != nil {
		return 0, err
	}
	return n, nil
}
