package main

import (
	"context"

	"github.com/gorm-outbox/outbox"
	"gorm.io/gorm"
)

var releaseCommand = command{
	name: "release",
	does: "release the leases of a crashed worker",
	body: `
Releases a dead worker's leases so that other workers can claim its messages immediately
instead of waiting for the leases to expire. The attempts still count.

To find the OWNER, use "outbox workers" or "outbox explain ID".

Make sure that the worker is dead, or the messages that it is sending will be sent twice.

JSON: {released, dry_run, complete}.`,
	example: "outbox release --owner worker-7:1:5f3a",
	setup: func(c *call) func(ctx context.Context) error {
		var owner string
		c.text(&owner, "owner", "name of the dead worker, the `OWNER` of the leases; required")
		return func(ctx context.Context) error {
			if owner == "" {
				return usageError("--owner is required")
			}
			return c.database(ctx, func(db *gorm.DB) error {
				n, err := c.plugin.ReleaseLeases(db, owner)
				if n > 0 {
					c.begin(db, outbox.Operation{
						Action: "release", Note: owner, Done: n, State: outbox.OperationFinished,
					})
				}
				if err == nil && n == 0 {
					c.note("this owner has no lease; \"outbox release --help\" explains how to " +
						"find the owner")
				}
				return c.report(tally{done: "released", of: "lease", count: n, err: err})
			})
		}
	},
}
