package main

import (
	"context"
	"math"

	"github.com/gorm-outbox/outbox"
	"gorm.io/gorm"
)

var sendAgainCommand = command{
	name: "send-again",
	does: "send messages once more that the provider has accepted",
	body: `
For messages that never arrived, or that had the wrong content. Each is enqueued as a copy
with a new message id. The provider has accepted the first one, so the recipient may get
both. "outbox explain" of the old record names the copy.

Copies, messages that have a copy and expired ones are left out, so the command can be run
again after an interrupt. To send a copy again, select it with --id.

JSON: {copied, dry_run, complete}.`,
	example: "outbox send-again --id 4711\noutbox send-again --topic email --type invoice " +
		"--sent-from 2026-01-31T14:00:00Z --dry-run",
	setup: func(c *call) func(ctx context.Context) error {
		var o outbox.RedriveOptions
		f := &o.Filter
		c.ids(&f.IDs, "id", "only these `ID`s, separated by commas; can be repeated")
		c.text(&o.NewRecipient, "recipient",
			"send the copies to this corrected `ADDRESS`; needs --id")
		c.text(&f.Topic, "topic", "only this `TOPIC`")
		c.text(&f.Type, "type", "only this `TYPE`")
		c.text(&f.TenantID, "tenant", "only this `TENANT`")
		c.text(&f.IdempotencyKey, "key", "only this idempotency `KEY`")
		c.text(&f.OrderingKey, "ordering-key", "only this ordering `KEY`")
		c.time(&f.EndedFrom, "sent-from", "sent at this `TIME` (RFC 3339) or later")
		c.time(&f.EndedTo, "sent-to", "sent before this `TIME`")
		c.number(&f.Limit, "limit", "at most `N` messages; default: no limit", math.MaxInt)
		c.rate(&o.Rate, "rate", "make `N` messages due per second; default: all at once")
		c.flags.BoolVar(&o.DryRun, "dry-run", false, "count the messages and change nothing")
		return func(ctx context.Context) error { return c.sendAgain(ctx, o) }
	},
}

func (c *call) sendAgain(ctx context.Context, o outbox.RedriveOptions) error {
	if !selects(o.Filter) {
		return usageError("no filter is set; select the messages")
	}
	if o.NewRecipient != "" && o.Filter.IDs == nil {
		return usageError("--recipient is the new address, not a filter; select messages with --id")
	}
	return c.database(ctx, func(db *gorm.DB) error {
		n, err := c.change(db, outbox.Operation{
			Action: "send-again", Filter: o.Filter, Rate: o.Rate,
		}, o.DryRun, func(db *gorm.DB, progress func(done int64)) (int64, error) {
			o.Progress = progress
			return c.plugin.SendAgain(db, o)
		})
		switch {
		case n > 0:
			c.note("the provider has accepted the first ones: recipients may get both")
		case err == nil:
			c.note("no sent message matches that has not expired and has no copy; " +
				"\"outbox explain ID\" tells its state")
		}
		return c.report(tally{
			done: "copied", of: "message", count: n, dryRun: o.DryRun, err: err,
		})
	})
}
