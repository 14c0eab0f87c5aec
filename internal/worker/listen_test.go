package worker

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gorm-outbox/outbox/policy"
	"github.com/stretchr/testify/require"
)

func TestAPermanentFailureOfTheListenerIsLoggedOnce(t *testing.T) {
	permanent := fmt.Errorf("listen: %w", &policy.Failure{Class: policy.Permanent, Code: "driver"})
	for err, warnings := range map[error]int{permanent: 1, errDown: 5} {
		synctest.Test(t, func(t *testing.T) {
			cfg := testConfig()
			logger, lines := logLines()
			cfg.Logger = logger
			cfg.PollInterval = time.Minute
			cfg.Listen = func(context.Context, func()) error { return err }
			runWorker(t, cfg, newFakeStore())
			elapse(5 * time.Minute)
			require.Equal(t, warnings, strings.Count(strings.Join(lines(), "\n"), "not listening"))
		})
	}
}
