package worker

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"testing"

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
