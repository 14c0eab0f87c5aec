package contender

import (
	"context"
	"errors"
	"math/rand/v2"
	"sync"

	"github.com/gorm-outbox/outbox"
)

// outboxByClaim and rawByClaim claim a batch, and then complete one message at a time.
var (
	outboxByClaim = Definition{
		Name: "outbox-claim", About: "Claim and Complete instead of a processor",
		Cases: []string{"K"},
		Open: func(ctx context.Context, o Options) (Contender, error) {
			c, err := outboxConfig{}.open(ctx, o)
			if err != nil {
				return nil, err
			}
			return outboxClaims{c.(*outboxed)}, nil
		},
	}
	rawByClaim = Definition{
		Name:  "raw-gorm-claim",
		About: "the claim of raw-lease through GORM, and one fenced UPDATE for each message",
		Cases: []string{"K"},
		Open: func(ctx context.Context, o Options) (Contender, error) {
			c, err := rawInGORM.Open(ctx, o)
			if err != nil {
				return nil, err
			}
			return gormClaims{c.(gormRaw)}, nil
		},
	}
)

// claimLimit is how many messages each of their goroutines takes at once.
const claimLimit = 100

// inLoops runs w.Concurrency goroutines that repeat a round until ctx ends. A round returns how
// many messages it has claimed. It always finishes, so that every handled message is recorded.
func inLoops(ctx context.Context, w Work, round func(context.Context) (int, error)) error {
	errs := make([]error, w.Concurrency)
	var loops sync.WaitGroup
	for i := range errs {
		loops.Go(func() {
			for ctx.Err() == nil && errs[i] == nil {
				var claimed int
				if claimed, errs[i] = round(context.WithoutCancel(ctx)); claimed == 0 {
					pause(ctx, rawPoll)
				}
			}
		})
	}
	loops.Wait()
	return errors.Join(errs...)
}

type outboxClaims struct{ *outboxed }

// Drain calls Claim, and Complete for each message.
func (c outboxClaims) Drain(ctx context.Context, w Work) error {
	return inLoops(ctx, w, func(ctx context.Context) (int, error) {
		db := c.db.WithContext(ctx)
		messages, err := outbox.Claim(db, outbox.ClaimOptions{
			Topic: topic, Owner: "bench", Limit: claimLimit,
		})
		for _, m := range messages {
			w.Handle(ctx, m.Payload)
			err = errors.Join(err, outbox.Complete(db, m.Token, providerID()))
		}
		return len(messages), err
	})
}

type gormClaims struct{ gormRaw }

// Drain claims with one statement, and completes each message with another.
func (c gormClaims) Drain(ctx context.Context, w Work) error {
	const complete = `
UPDATE raw_messages SET done_at = now(), token = NULL WHERE id = ? AND token = ?`
	return inLoops(ctx, w, func(ctx context.Context) (int, error) {
		db, token := c.app.db.WithContext(ctx), rand.Int64()
		var rows []struct {
			ID      int64
			Payload []byte
		}
		err := db.Raw(rawLease.claim, token, claimLimit).Scan(&rows).Error
		for _, row := range rows {
			w.Handle(ctx, row.Payload)
			err = errors.Join(err, db.Exec(complete, row.ID, token).Error)
		}
		return len(rows), err
	})
}
