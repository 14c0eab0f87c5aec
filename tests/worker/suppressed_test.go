package worker

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
)

func TestAMessageThatItsTransportSuppressesIsNoError(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	for category, level := range map[policy.Category]string{
		policy.CategorySuppressed: "INFO", policy.CategoryRejected: "ERROR",
	} {
		var log strings.Builder
		r.Enqueue(1, outbox.Message{})
		r.Processor(r.DB, outbox.ProcessorConfig{
			Logger: slog.New(slog.NewTextHandler(&log, nil)),
			Transports: rig.Only(func(context.Context, outbox.Delivery) (string, error) {
				return "", fmt.Errorf("wrapped: %w", policy.Failure{Category: category})
			}),
		}).ProcessOnce(t.Context())
		require.Contains(t, log.String(), "level="+level+` msg="outbox: message rejected"`)
	}
}

// The alarm for an outage counts the failed attempts of each minute.
func TestAMessageThatItsTransportSuppressesIsNoFailedAttempt(t *testing.T) {
	t.Parallel()
	suppressed := fmt.Errorf("wrapped: %w", policy.Failure{Category: policy.CategorySuppressed})
	results := []error{suppressed, policy.Failure{Category: policy.CategoryRejected}, suppressed, nil}
	for name, deliver := range map[string]func(t *testing.T, r *rig.Rig){
		"a processor": func(t *testing.T, r *rig.Rig) {
			summary := r.Processor(r.DB, outbox.ProcessorConfig{
				Transports: rig.Only(func(_ context.Context, d outbox.Delivery) (string, error) {
					return "", results[d.ID-1]
				}),
			}).ProcessAll(t.Context())
			require.Equal(t, 3, summary.Rejected)
		},
		"Claim": func(t *testing.T, r *rig.Rig) {
			o := outbox.ClaimOptions{Topic: rig.Orders, Owner: "agent", Limit: 4}
			claimed, err := outbox.Claim(r.DB, o)
			require.NoError(t, err)
			require.Len(t, claimed, 4)
			for i, c := range claimed[:3] {
				_, err := outbox.Fail(r.DB, c.Token, results[i])
				require.NoError(t, err)
			}
			require.NoError(t, outbox.Complete(r.DB, claimed[3].Token, ""))
			_, err = outbox.Claim(r.DB, o) // writes the counts
			require.NoError(t, err)
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := rig.New(t)
			r.Enqueue(len(results), outbox.Message{})

			deliver(t, r)

			minutes, err := outbox.StatsByMinute(r.DB, time.Hour)
			require.NoError(t, err)
			var sent, failed int64
			for _, m := range minutes {
				sent, failed = sent+m.Sent, failed+m.Failed
			}
			require.EqualValues(t, 1, sent)
			require.EqualValues(t, 1, failed)
			require.Equal(t, 1, rig.Scalar[int](t, r.DB, "SELECT min(attempts) FROM outbox"))
		})
	}
}
