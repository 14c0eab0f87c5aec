package main

import (
	"context"

	"github.com/gorm-outbox/outbox"
	"gorm.io/gorm"
)

var releaseCommand = command{
	name: "release",
	does: "end the leases of a worker that died",
	body: `
Ends the leases of a dead worker, so that other workers can claim its messages at once.
Otherwise they wait until the leases expire. The attempts stay counted.

To find the OWNER, use "outbox workers" or "outbox explain ID".

Make sure that the worker is dead: messages that it is still sending are sent twice.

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
					c.note("this owner has no lease; \"outbox release --help\" tells where it is")
				}
				return c.report(tally{done: "released", of: "lease", count: n, err: err})
			})
		}
	},
}
