package main

import (
	"context"
	"time"

	"github.com/gorm-outbox/outbox"
	"gorm.io/gorm"
)

var releaseCommand = command{
	name: "release",
	does: "release the leases of a crashed worker",
	body: `
Releases a dead worker's leases so that other workers can claim its messages immediately
instead of waiting for the leases to expire. The attempts still count. On a topic with
AtMostOnce, the messages are not sent again: they fail as outcome_unknown.

To find the OWNER, use "outbox workers" or "outbox explain ID".

If the worker is alive, the messages that it is sending will be sent twice. So if it sent a
heartbeat recently, the command waits until it has missed three, which usually takes up to 32
seconds. If another one arrives, nothing is released and the exit code is 3. An unlisted
worker sends no heartbeats, so make sure yourself that it is dead.

With --force, it releases at once. Use that in a startup script that releases the leases of
its own predecessor.

JSON: {released, dry_run, complete}.`,
	example: "outbox release --owner worker-7:1:5f3a\noutbox release --owner \"$HOSTNAME\" --force",
	setup: func(c *call) func(ctx context.Context) error {
		var owner string
		var force bool
		c.text(&owner, "owner", "name of the dead worker, the `OWNER` of the leases; required")
		c.flags.BoolVar(&force, "force", false, "do not check that its heartbeats have stopped")
		return func(ctx context.Context) error {
			if owner == "" {
				return usageError("--owner is required")
			}
			return c.database(ctx, func(db *gorm.DB) error {
				if !force {
					if err := c.awaitSilence(db, owner); err != nil {
						return err
					}
				}
				return c.release(db, owner)
			})
		}
	},
}

func (c *call) release(db *gorm.DB, owner string) error {
	n, err := c.plugin.ReleaseLeases(db, owner)
	if n > 0 {
		c.begin(db, outbox.Operation{
			Action: "release", Note: owner, Done: n, State: outbox.OperationFinished,
		})
		c.note("messages on a topic with AtMostOnce now fail as outcome_unknown, because they " +
			"may have arrived")
	}
	if err == nil && n == 0 {
		c.note(`this owner has no lease; "outbox release --help" explains how to find the owner`)
	}
	return c.report(tally{done: "released", of: "lease", count: n, err: err})
}

// heartbeatPoll is how often release looks for a heartbeat. A test shortens it.
var heartbeatPoll = 2 * time.Second

// awaitSilence returns when owner holds no leases or is not listed as alive. It returns an error if
// owner sends a heartbeat first. A worker that was just killed is still listed as running, so only
// waiting tells the two apart.
func (c *call) awaitSilence(db *gorm.DB, owner string) error {
	var first time.Time
	for {
		workers, err := c.plugin.Workers(db)
		if err != nil && first.IsZero() && db.Statement.Context.Err() == nil {
			// The role of a startup script may lack the privilege.
			c.note("cannot check that the worker is dead: %v", c.hint(err))
			return nil
		}
		seen := lastSeenAlive(workers, owner)
		switch {
		case err != nil || seen.IsZero():
			return err
		case first.IsZero():
			first = seen
			c.note("the worker was seen at %s; waiting until its heartbeats have stopped "+
				"(--force does not wait)", stamp(&seen))
		case seen.After(first):
			return nothingError("nothing was released: the worker is alive, and its messages " +
				"would be sent twice; stop it first, or use --force")
		}
		select {
		case <-time.After(heartbeatPoll):
		case <-db.Statement.Context.Done():
			return db.Statement.Context.Err()
		}
	}
}

// lastSeenAlive returns the latest heartbeat of those processors of owner that hold leases and are
// listed as alive, or the zero time if there is none.
func lastSeenAlive(workers []outbox.Worker, owner string) (seen time.Time) {
	for _, w := range workers {
		alive := w.State == outbox.WorkerRunning || w.State == outbox.WorkerScheduled
		if w.Owner == owner && alive && w.Leases > 0 && w.LastSeenAt.After(seen) {
			seen = *w.LastSeenAt
		}
	}
	return seen
}
