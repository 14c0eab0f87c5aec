package worker

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/gorm-outbox/outbox/internal/store"
)

// The indexes by due time are optional for a walk. An operator can add or drop them at any time,
// and an old transaction can make them slow. The walk then goes on without them.

// indexed reports whether the table has the optional index that sorts the records of a source by
// due time. It checks once a minute. If the index is needed and missing, it logs that once.
func (c *claimer) indexed(ctx context.Context, from source, w *walk, needed bool) bool {
	if w.indexCheck.due(time.Minute) {
		ctx, cancel := c.shared.statementContext(ctx)
		defer cancel()
		if create, err := c.shared.store.LacksDueIndex(ctx, from.ordered); err == nil {
			w.lacking.Store(&create)
		} else {
			w.lacking.Store(nil)
		}
	}
	create := w.lacking.Load()
	if create != nil && *create != "" && needed {
		w.indexAdvice.Do(func() {
			c.shared.cfg.Logger.Warn("outbox: an index would deliver new messages sooner",
				"table", c.shared.cfg.Table, "topic", from.topic, "run", *create)
		})
	}
	return create != nil && *create == ""
}

// excuse returns the error of a statement that has read the optional index, or nil if that index is
// gone. The walk then does without it until the next check.
func (w *walk) excuse(err error) error {
	if !store.IndexIsGone(err) {
		return err
	}
	w.lacking.Store(nil)
	w.listsFirst.Store(false)
	return nil
}

// dueIndex says whether the worker asks the index by due time before it walks.
type dueIndex struct {
	wanted  atomic.Bool // a walk has met keys or tenants with nothing due, and the index exists
	avoided atomic.Pointer[avoidance]
}

// avoidance is a period in which the index is not used.
type avoidance struct {
	until  time.Time
	length time.Duration
}

// relapse is how soon after an avoidance a slow statement is taken to have the same cause.
const relapse = 10 * time.Second

// inUse reports whether the next statement should use the index.
func (d *dueIndex) inUse() bool {
	last := d.avoided.Load()
	return d.wanted.Load() && (last == nil || !time.Now().Before(last.until))
}

// judge avoids the index for a while if a statement that used it has failed or was slow. That
// happens if the index was dropped, or is full of dead entries because of an old transaction. A
// slow statement may also just have waited for a disk or a connection, so the first pause is only
// as long as the statement took. It then doubles up to a hundred times that, so that trying again
// costs little.
func (d *dueIndex) judge(took time.Duration, err error) {
	if err == nil && took < slowScan {
		return
	}
	var pause time.Duration
	switch last := d.avoided.Load(); {
	case err != nil:
		pause = time.Minute
	case last == nil || time.Since(last.until) >= relapse:
		pause = min(took, time.Minute)
	case time.Now().Before(last.until):
		return // another pool has met the same delay
	default:
		pause = min(2*last.length, 100*took, time.Minute)
	}
	d.avoided.Store(&avoidance{until: time.Now().Add(pause), length: pause})
	d.wanted.Store(false) // a later step checks that the index still exists
}
