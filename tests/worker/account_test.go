package worker

import (
	"context"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
)

// Messages wait while the provider refuses the account. All are sent when the account works again.
func TestRefusedCredentialsKillNoMessage(t *testing.T) {
	t.Parallel()
	for _, category := range []policy.Category{policy.CategoryCredentials, policy.CategoryBilling} {
		t.Run(string(category), func(t *testing.T) {
			t.Parallel()
			const messages = 200
			r := rig.New(t)
			r.Enqueue(messages, outbox.Message{})
			var mended atomic.Bool
			log := &lockedBuffer{}
			r.Start(r.Processor(r.Open(), outbox.ProcessorConfig{
				PollInterval: 50 * time.Millisecond, Logger: slog.New(slog.NewTextHandler(log, nil)),
				Transports: rig.Only(func(context.Context, outbox.Delivery) (string, error) {
					if mended.Load() {
						return "", nil
					}
					return "", policy.Failure{Category: category, Code: "401"}
				}),
			}))
			r.Await("each has been refused", func() bool {
				return r.Count(
					"status = 'pending' AND attempts = 1 AND due_at - updated_at >= interval '60 s'",
				) == messages
			})
			require.Equal(
				t, 1, strings.Count(log.String(), "the topic's messages are waiting"), "one line for the topic",
			)
			require.Contains(t, log.String(), "topic=orders category="+string(category)+" code=401")
			var seconds int
			require.NoError(
				t, r.DB.Raw("SELECT count(DISTINCT date_trunc('second', due_at)) FROM outbox").Scan(&seconds).Error,
			)
			require.Greater(t, seconds, 8, "they do not all come back at once")

			mended.Store(true)
			r.MakeDue()
			r.Await("all are sent", func() bool { return r.Count("status = 'sent' AND attempts = 2") == messages })
		})
	}
}
