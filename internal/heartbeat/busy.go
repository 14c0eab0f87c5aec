package heartbeat

import (
	"context"
	"sync"
	"time"
)

// insistEvery is how often a heartbeat adds another request to the queue of a busy pool.
const insistEvery = 250 * time.Millisecond

// poolIsBusy reports whether all connections that the pool may open are in use.
func (h *Writer) poolIsBusy() bool {
	pool, err := h.db.DB()
	if err != nil {
		return false
	}
	stats := pool.Stats()
	return stats.MaxOpenConnections > 0 && stats.InUse >= stats.MaxOpenConnections
}

// insist calls write, and calls it again concurrently for as long as the pool is busy. The first
// result is returned and cancels the other calls.
//
// database/sql gives a free connection to a random waiter. Among twenty handlers that each hold one
// for seconds, a single request often waits for longer than a heartbeat is valid.
func insist(ctx context.Context, busy func() bool, write func(context.Context) error) error {
	var calls sync.WaitGroup
	defer calls.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	first := make(chan error, 1)
	call := func() {
		select {
		case first <- write(ctx):
		default:
		}
	}
	ticker := time.NewTicker(insistEvery)
	defer ticker.Stop()
	for calls.Go(call); ; {
		select {
		case err := <-first:
			return err
		case <-ticker.C:
			if busy() {
				calls.Go(call)
			}
		}
	}
}
