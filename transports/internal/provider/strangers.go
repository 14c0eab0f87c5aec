package provider

import (
	"context"
	"log/slog"
	"sync/atomic"
	"time"
)

// Strangers logs webhooks that fail authentication. The zero value is ready to use.
type Strangers struct{ logged atomic.Pointer[time.Time] }

// Log warns at most once a minute, because anybody can send such a webhook. logger may be nil, and
// reason must quote nothing of the request.
func (s *Strangers) Log(ctx context.Context, logger *slog.Logger, reason string) {
	last, now := s.logged.Load(), time.Now()
	if logger == nil || last != nil && now.Sub(*last) < time.Minute {
		return
	}
	if s.logged.CompareAndSwap(last, &now) {
		logger.WarnContext(ctx, "outbox: a delivery report failed authentication; "+
			"if it came from your provider, check the StatusConfig", "reason", reason)
	}
}
