package operator

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

// failAll writes n messages that have failed for good with a 503.
func failAll(t *testing.T, db *gorm.DB, n int) {
	t.Helper()
	for range n {
		rig.Enqueue(t, db, outbox.Message{Topic: "email", MaxAttempts: 1})
	}
	rig.Drain(t, db, outbox.TransportFunc(func(context.Context, outbox.Delivery) (string, error) {
		return "", policy.Failure{Category: policy.CategoryNetwork, Code: "503"}
	}))
}

func TestARetryTakesWhatWaitsForItsTurnButNotWhatIsScheduled(t *testing.T) {
	rig.EachEngine(t, gorm.Config{}, func(t *testing.T, db *gorm.DB) {
		for range 3 {
			rig.Enqueue(t, db, outbox.Message{Topic: "email"})
		}
		rig.Drain(t, db, outbox.TransportFunc(rig.Accept))
		failAll(t, db, 4)
		for _, key := range []string{"", "reminder:1"} {
			rig.Enqueue(t, db, outbox.Message{Topic: "email", IdempotencyKey: key, Delay: time.Hour})
		}
		f := outbox.Filter{Topic: "email", Many: true}
		changes := func(want int64, do func(*gorm.DB, outbox.RedriveOptions) (int64, error), rate float64) {
			t.Helper()
			n, err := do(db, outbox.RedriveOptions{Filter: f, Rate: rate})
			require.NoError(t, err)
			require.Equal(t, want, n)
		}
		f.Statuses = []outbox.Status{outbox.StatusFailed, outbox.StatusPending}
		changes(4, outbox.Redrive, 0.001) // it does not hurry those that it has just queued
		f.Statuses = nil
		changes(3, outbox.SendAgain, 0.001)
		f.Statuses = []outbox.Status{outbox.StatusPending}
		changes(3+2, outbox.Redrive, 0) // the first of each is due already
		changes(0, outbox.Redrive, 0)
	})
}

func TestAnExpiryAfterARedriveHasItsOwnCause(t *testing.T) {
	rig.EachEngine(t, gorm.Config{}, func(t *testing.T, db *gorm.DB) {
		failAll(t, db, 12)
		_, err := outbox.Redrive(db, outbox.RedriveOptions{Filter: outbox.Filter{All: true}})
		require.NoError(t, err)
		rig.Exec(t, db, "UPDATE outbox SET expires_at = created_at")
		rig.Drain(t, db, outbox.TransportFunc(rig.Accept))
		visit := admin(t, db)
		for _, path := range []string{"/", "/failures?last=hour"} {
			page := visit(path, nil)
			require.Contains(t, page, "expired before any attempt", path)
			require.NotContains(t, page, "network / 503", path)
		}
	})
}

func TestARedriveCountsEveryMessageThatMayHaveArrived(t *testing.T) {
	rig.EachEngine(t, gorm.Config{}, func(t *testing.T, db *gorm.DB) {
		rig.Enqueue(t, db, slices.Repeat([]outbox.Message{{Topic: "email"}}, 120)...) // more than one batch
		rig.Exec(t, db, "UPDATE outbox SET status = 'failed', dead_at = created_at, last_error_category = 'network'")
		once := outbox.Message{Topic: "email", MaxAttempts: 1}
		for _, result := range []error{
			context.DeadlineExceeded,
			policy.Failure{Category: policy.CategoryNetwork, Code: "504", OutcomeUnknown: true},
		} {
			rig.Enqueue(t, db, once)
			rig.Drain(t, db, outbox.TransportFunc(func(context.Context, outbox.Delivery) (string, error) {
				return "", result
			}))
		}
		rig.Enqueue(t, db, once) // its worker crashes
		rig.Exec(t, db, `UPDATE outbox SET status = 'processing', attempts = 1, lease_owner = 'w',
			lease_token = message_id, leased_until = due_at WHERE status = 'pending'`)
		rig.Drain(t, db, outbox.TransportFunc(rig.Accept))
		// This is how Revise leaves a message that has failed on a topic with AtMostOnce.
		rig.Exec(t, db, "UPDATE outbox SET last_error_category = 'outcome_unknown' WHERE id = 1")

		visit := admin(t, db)
		require.Regexp(t, `(?s)Redrive 123 messages.*>4 of these messages may have arrived`, visit("/redrive", nil))
		require.Contains(t, visit("/redrive?code=504", nil), "This message may have arrived")
		require.NotContains(t, visit("/redrive?id=2", nil), "may have arrived")
	})
}
