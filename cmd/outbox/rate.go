package main

import (
	"context"
	"io"
	"slices"

	"github.com/gorm-outbox/outbox"
	"gorm.io/gorm"
)

var rateCommand = command{
	name: "rate",
	does: "set or list per-tenant rate limits",
	body: `
Use it when a tenant floods a topic. At most N of the tenant's deliveries start per second,
across all processes, until you pass --remove. Without flags, it lists the limits. JSON: an
array of {topic, tenant_id, per_second, note}.`,
	example: "outbox rate --topic email --tenant acme --per-second 5 --note \"ana: import\"\n" +
		"outbox rate --topic email --tenant acme --remove",
	setup: func(c *call) func(ctx context.Context) error {
		var r outbox.TenantRate
		var remove bool
		c.text(&r.Topic, "topic", "the `TOPIC`")
		c.text(&r.TenantID, "tenant", "the `TENANT`")
		c.rate(&r.PerSecond, "per-second", "deliver at most `N` messages per second")
		c.flags.BoolVar(&remove, "remove", false, "remove the limit")
		c.text(&r.Note, "note", "`TEXT` that tells other operators who and why")
		return func(ctx context.Context) error {
			changes := r != (outbox.TenantRate{}) || remove
			if changes && (r.Topic == "" || r.TenantID == "" || remove == (r.PerSecond > 0)) {
				return usageError("set --topic, --tenant, and either --per-second or --remove")
			}
			return c.rates(ctx, r, changes)
		}
	},
}

// rates sets a rate if change is set, and prints all.
func (c *call) rates(ctx context.Context, r outbox.TenantRate, change bool) error {
	return c.database(ctx, func(db *gorm.DB) error {
		if change {
			if err := c.setRate(db, r); err != nil {
				return err
			}
		}
		found, err := c.plugin.Rates(db)
		if err != nil {
			return err
		}
		found = append([]outbox.TenantRate{}, found...) // JSON has an array, also without any
		return c.print(found, func(w io.Writer) {
			row(w, "TOPIC", "TENANT", "PER SECOND", "NOTE")
			for _, r := range found {
				row(w, r.Topic, r.TenantID, r.PerSecond, r.Note)
			}
		})
	})
}

// setRate sets or removes a rate, and tells what may be a mistyped name.
func (c *call) setRate(db *gorm.DB, r outbox.TenantRate) error {
	before, err := c.plugin.Rates(db)
	if err != nil {
		return err
	}
	limited := slices.ContainsFunc(before, func(b outbox.TenantRate) bool {
		return b.Topic == r.Topic && b.TenantID == r.TenantID
	})
	if r.PerSecond == 0 && !limited {
		c.note("it had no rate")
		return nil
	}
	if err := c.plugin.SetRate(db, r); err != nil {
		return err
	}
	c.begin(db, outbox.Operation{
		Action: "rate", Rate: r.PerSecond, Note: r.Note, State: outbox.OperationFinished,
		Filter: outbox.Filter{Topic: r.Topic, TenantID: r.TenantID},
	})
	if r.PerSecond == 0 {
		c.note("removed")
	} else {
		c.noteUnknownLane(db, outbox.Lane{Topic: r.Topic, TenantID: r.TenantID})
	}
	return nil
}
