// Package operation runs an operator's bulk action, records its progress, and stops it on request.
package operation

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gorm-outbox/outbox/internal/store"
	"gorm.io/gorm"
)

// beatEvery is how often a running operation records its progress.
const beatEvery = time.Second

// Run calls do for the operation with the given id, and records its progress and result. It returns
// the results of do and the final state, which is an outbox.OperationState.
func Run(
	parent context.Context, s *store.Store, db *gorm.DB, id int64,
	do func(db *gorm.DB, progress func(done int64)) (int64, error),
) (n int64, state string, err error) {
	ctx, cancel := context.WithCancel(parent)
	defer cancel()
	var done atomic.Int64
	var beating sync.WaitGroup
	beating.Go(func() { beat(ctx, s, db, id, &done, cancel) })
	n, err = do(db.WithContext(ctx), done.Store)
	switch {
	case err == nil:
		state = "finished"
	case errors.As(err, new(store.RemainError)),
		ctx.Err() != nil && !errors.Is(err, store.ErrUncounted):
		state = "stopped"
	default:
		state = "failed"
	}
	cancel()
	beating.Wait()
	final, stop := context.WithTimeout(context.WithoutCancel(parent), store.StopGrace)
	defer stop()
	// If this write fails, the operation is later reported as lost.
	_, _ = s.UpdateOperation(db.WithContext(final), id, n, state)
	return n, state, err
}

// beat records the progress of an operation until ctx ends, and calls stop if somebody asks for it.
// An error does not matter: the next beat may succeed, and the work goes on.
func beat(
	ctx context.Context, s *store.Store, db *gorm.DB, id int64, done *atomic.Int64, stop func(),
) {
	ticker := time.NewTicker(beatEvery)
	defer ticker.Stop()
	for {
		select {
		case <-ticker.C:
		case <-ctx.Done():
			return
		}
		asked, err := s.UpdateOperation(db.WithContext(ctx), id, done.Load(), "")
		if err == nil && asked {
			stop()
		}
	}
}
