package store

import (
	"context"
	"math/rand/v2"
	"time"

	"github.com/gorm-outbox/outbox/internal/dbconn"
	"github.com/gorm-outbox/outbox/internal/sleep"
)

const (
	// serializeTries is how often Serialize runs a call, which takes about two seconds.
	serializeTries = 40
	// persistFor is how long Persist repeats a call. Among a dozen busy callers, an ordered claim
	// can lose four tries in five however long it has waited, so this must allow for hundreds.
	persistFor = 30 * time.Second
	// serializePause times the number of tries so far, up to serializeTries, is the longest pause
	// before the next try. The actual pause is random.
	serializePause = 5 * time.Millisecond
)

// Serialize runs a call of the store, and repeats it briefly after a serialization failure, unless
// ctx ends. Those are common if PostgreSQL's default isolation level is stricter than read
// committed. A processor does not need it, because its own loop tries again.
//
// The call must not run in a transaction, and must have no effect if it fails.
func Serialize(ctx context.Context, call func() error) error {
	return repeat(ctx, call, func(tries int) bool { return tries < serializeTries })
}

// Persist repeats an operation if [Serialize] has given up within it, until persistFor has passed.
// The operation must read all that it depends on again at each try.
func Persist(ctx context.Context, call func() error) error {
	began := time.Now()
	return repeat(ctx, call, func(int) bool { return time.Since(began) < persistFor })
}

// repeat runs a call again after each serialization failure, as long as again allows it.
func repeat(ctx context.Context, call func() error, again func(tries int) bool) error {
	err := call()
	for tries := 1; dbconn.SerializationFailure(err) && again(tries); tries++ {
		sleep.For(ctx, rand.N(time.Duration(min(tries, serializeTries))*serializePause))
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
