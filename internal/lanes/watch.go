package lanes

import (
	"context"
	"time"

	"github.com/gorm-outbox/outbox/internal/sleep"
)

// maxAge is the maximum age of the known lanes in a busy worker, however long its poll interval is.
const maxAge = time.Second

// Watch reads the lanes while the worker is busy, so that no attempt starts later than one poll
// interval after its lane was paused. An idle worker reads the lanes with its query for topics with
// work, and Watch sleeps until the next signal.
func (k *Known) Watch(
	ctx context.Context, signal <-chan struct{}, poll time.Duration, busy func() bool,
) {
	every := max(min(poll, maxAge)*3/4, 1) // leaves time for the query
	for {
		select {
		case <-signal:
		case <-ctx.Done():
			return
		}
		for busy() && ctx.Err() == nil {
			wait := every - k.Age()
			if wait <= 0 {
				k.read(ctx) // after an error, the next iteration tries again
				wait = every
			}
			sleep.For(ctx, wait)
		}
	}
}
