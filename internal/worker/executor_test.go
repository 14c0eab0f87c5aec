package worker

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gorm-outbox/outbox/internal/store"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/stretchr/testify/require"
)

func TestAMailServersPolicyIsNotLoggedAsBadCredentials(t *testing.T) {
	for code, login := range map[string]bool{
		"550 5.7.1": false, "554": false, "535 5.7.8": true, "554 5.7.8": true, "530": true, "55001": true,
		"550 5.7.30": false, // Exchange Online refuses the login method
	} {
		synctest.Test(t, func(t *testing.T) {
			f := newFakeStore()
			logger, lines := logLines()
			onceWith(t, f, func(cfg *Config) {
				cfg.Logger = logger
				cfg.Send = func(context.Context, *store.Claim) (string, error) {
					return "", policy.Failure{Category: policy.CategoryCredentials, Code: code}
				}
			})
			text := strings.Join(lines(), "\n")
			require.Equal(t, login, strings.Contains(text, "credentials are missing or invalid"), code)
			require.Equal(t, !login, strings.Contains(text, "the mail server refused a message"), code)
			require.Equal(t, !login, strings.Contains(text, "login methods"), code)
			require.Equal(t, "credentials", f.records[1].category)
		})
	}
}

func TestAnErrorOfBeforeIsNotLoggedAsTheTransports(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeStore()
		logger, lines := logLines()
		onceWith(t, f, func(cfg *Config) {
			cfg.Logger = logger
			cfg.Topics["orders"] = Topic{Before: func(context.Context, *store.Claim) (time.Time, error) {
				return time.Time{}, errors.New("no such customer")
			}}
		})
		text := strings.Join(lines(), "\n")
		require.Equal(t, 1, strings.Count(text, "Before returned an error without a code"))
		require.NotContains(t, text, "transport")
		require.Equal(t, "unknown", f.records[1].category)
	})
}
