package store

import (
	"context"
	"math/rand/v2"
	"time"

	"github.com/gorm-outbox/outbox/internal/dbconn"
	"github.com/gorm-outbox/outbox/internal/sleep"
)

// A call that PostgreSQL cannot serialize runs at most serializeTries times. The pause before the
// next try is random, and at most serializePause times the number of tries so far. Among a dozen
// busy callers, a call occasionally needs more than 15 tries.
const (
	serializeTries = 40
	serializePause = 5 * time.Millisecond
)

// Serialize runs a call of the store, and repeats it after a serialization failure until ctx ends.
// Those are common if PostgreSQL's default isolation level is stricter than read committed. A
// processor does not need it, because its own loop tries again.
//
// The call must not run in a transaction, and must have no effect if it fails.
func Serialize(ctx context.Context, call func() error) error {
	err := call()
	for try := 1; try < serializeTries && dbconn.SerializationFailure(err); try++ {
		sleep.For(ctx, rand.N(time.Duration(try)*serializePause))
		if ctx.Err() != nil {
			break
		}
		next := call()
		if dbconn.AbortedTransaction(next) {
			// A wrapper has hidden the transaction, whose owner needs the cause in order to retry.
			break
		}
		err = next
	}
	return err
}
