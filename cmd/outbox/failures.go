package main

import (
	"context"
	"fmt"
	"io"
	"math"
	"slices"

	"github.com/gorm-outbox/outbox"
	"gorm.io/gorm"
)

var failuresCommand = command{
	name: "failures",
	does: "group dead and failing messages by cause",
	body: `
Groups messages by topic, type, category and code, largest group first. The first list shows
rejected and failed messages. The second shows messages waiting for a retry, with the times
when they were first due. Without filters, all messages are grouped.

To retry a group, pass its values to "outbox redrive", adding --no-code if it has no code. To
see why one of its messages failed, pass the SAMPLE to "outbox explain". If one tenant has most
of a group, a note on stderr names it.

Counting stops at --limit. Dead messages are counted newest first. Messages waiting for a
retry are counted oldest first, and the limit applies per topic.

JSON: the first list, or with --failing the second: an array of {topic, type, category, code,
count, first, last, sample_id, capped}.`,
	example: "outbox failures\noutbox failures --topic email --died-from 2026-01-31T15:00:00Z",
	setup: func(c *call) func(ctx context.Context) error {
		var o failuresOptions
		c.filterFlags(&o.filter)
		c.time(&o.filter.EndedFrom, "died-from",
			"only messages that were rejected or failed at this `TIME` (RFC 3339) or later")
		c.time(&o.filter.EndedTo, "died-to",
			"only messages that were rejected or failed before this `TIME`")
		c.number(
			&o.filter.Limit, "limit", "count at most `N` messages; default: 100,000", math.MaxInt,
		)
		c.flags.BoolVar(&o.failing, "failing", false, "only messages waiting for a retry")
		return func(ctx context.Context) error { return c.failures(ctx, o) }
	},
}

type failuresOptions struct {
	filter  outbox.Filter
	failing bool // only the second list
}

// failuresList is one of the lists of the command.
type failuresList struct {
	count  string // head of the first column
	read   func(*gorm.DB, outbox.Filter) ([]outbox.FailureGroup, error)
	groups []outbox.FailureGroup

	waiting bool // its messages wait for a retry
}

// failures prints both lists. JSON has only one, because scripts take its groups for dead messages.
func (c *call) failures(ctx context.Context, o failuresOptions) error {
	lists := []failuresList{
		{count: "COUNT", read: c.plugin.Failures},
		{count: "WAITING", read: c.plugin.Failing, waiting: true},
	}
	switch {
	case o.failing:
		lists = lists[1:]
	case c.json:
		lists = lists[:1]
	}
	f := o.filter
	if o.failing && (f.BlocksKey || !f.EndedFrom.IsZero() || !f.EndedTo.IsZero()) {
		return usageError("--blocking, --died-from and --died-to select dead messages, but " +
			"--failing selects messages waiting for a retry")
	}
	o.filter.All = !selects(o.filter)
	return c.database(ctx, func(db *gorm.DB) (err error) {
		all := []outbox.FailureGroup{} // not nil: JSON prints [] and not null
		for i := range lists {
			if lists[i].groups, err = lists[i].read(db, o.filter); err != nil {
				return err
			}
			all = append(all, lists[i].groups...)
		}
		err = c.print(all, func(w io.Writer) { failuresTables(w, lists) })
		capped := func(g outbox.FailureGroup) bool { return g.Capped }
		if err == nil && slices.ContainsFunc(all, capped) {
			c.note("counting stopped at the limit: there may be more messages")
		}
		c.noteSuspects(db, o.filter, lists)
		return err
	})
}

// failuresTables prints the first list always, and the second unless it is empty.
func failuresTables(w io.Writer, lists []failuresList) {
	for i, list := range lists {
		if i > 0 && len(list.groups) == 0 {
			continue
		}
		if i > 0 {
			_, _ = fmt.Fprintln(w)
		}
		row(w, list.count, "TOPIC", "TYPE", "CATEGORY", "CODE", "FIRST", "LAST", "SAMPLE")
		for _, g := range list.groups {
			row(
				w, count(g.Count, g.Capped), g.Topic, g.Type, g.Category, g.Code,
				stamp(&g.First), stamp(&g.Last), g.SampleID,
			)
		}
	}
}
