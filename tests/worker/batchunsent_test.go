package worker

import (
	"context"
	"fmt"
	"io"
	"slices"
	"testing"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

// refuseFifth makes every call with the fifth message fail as a whole.
func (s *repeats) refuseFifth(err error) {
	s.cfg.Topics = orders(batched(s, outbox.BatchConfig{Size: 10, Keyed: true},
		func(ctx context.Context, ds []outbox.Delivery) ([]outbox.BatchResult, error) {
			if slices.ContainsFunc(ds, func(d outbox.Delivery) bool { return d.ID == 5 }) {
				return nil, err
			}
			return s.send(ctx, ds)
		}))
}

func (s *repeats) useUpAttempts() {
	for range 20 {
		s.once()
		s.makeDue()
	}
}

func TestARepeatedCallThatIsRefusedLocallyEnds(t *testing.T) {
	t.Parallel()
	s := newRepeats(t, rig.New(t).DB)
	s.lose()
	s.refuseFifth(&policy.Failure{Category: policy.CategoryPayload, Unattempted: true})
	s.useUpAttempts()
	require.Zero(t, s.count("status = 'pending'"), "%d have used no further attempt",
		s.count("status = 'pending' AND attempts = 1"))
}

func TestARevisedMessageDoesNotHoldItsFormerCall(t *testing.T) {
	t.Parallel()
	s := newRepeats(t, rig.New(t).DB)
	s.lose()
	require.NoError(t, s.db.Transaction(func(tx *gorm.DB) error {
		_, err := outbox.Revise(tx, 5, outbox.Revision{Payload: "corrected"})
		return err
	}))
	require.Equal(t, outbox.Summary{Claimed: 30, Sent: 30},
		rig.Counts(s.processor().ProcessAll(t.Context())))
}

// net/http returns this error from the body of a response whose connection breaks.
func TestAKeyedCallWithATruncatedResponseStaysWhole(t *testing.T) {
	t.Parallel()
	s := newRepeats(t, rig.New(t).DB)
	rig.Exec(t, s.db, "DELETE FROM outbox WHERE id > 5")
	s.respond = func() error { return fmt.Errorf("read the response: %w", io.ErrUnexpectedEOF) }
	require.Equal(t, 5, s.once().Retried)
	s.respond = nil
	s.makeDue()
	rig.Enqueue(t, s.db, outbox.Message{Topic: rig.Orders})
	s.finish(6)
}
