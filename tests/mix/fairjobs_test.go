package mix

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

// Each job gets one message through. By chance, this fails once in 2^59 runs.
func TestJobsShareAQuotaBetweenTenants(t *testing.T) {
	const jobs = 60
	onEachEngine(t, config{Fair: true}, func(t *testing.T, db *gorm.DB) {
		for i := range 2 {
			m := outbox.Message{Topic: topic, TenantID: fmt.Sprint("shop-", i)}
			rig.Enqueue(t, db, slices.Repeat([]outbox.Message{m}, jobs)...)
		}
		served := map[string]bool{}
		for i := 0; i < jobs && len(served) < 2; i++ {
			used := false
			send := func(_ context.Context, d outbox.Delivery) (string, error) {
				if used {
					return "", &policy.Failure{
						Category: policy.CategoryRateLimited, RetryAfter: 2 * time.Minute,
					}
				}
				used, served[d.TenantID] = true, true
				return "", nil
			}
			p, err := outbox.NewProcessor(db, outbox.ProcessorConfig{
				Topics: map[string]outbox.TopicConfig{
					topic: {Transport: outbox.TransportFunc(send), Concurrency: 1},
				},
				Logger: slog.New(slog.DiscardHandler),
			})
			require.NoError(t, err)
			require.Zero(t, p.ProcessAll(t.Context()).Errors)
			time.Sleep(3 * time.Minute)
		}
		require.Len(t, served, 2)
	})
}
