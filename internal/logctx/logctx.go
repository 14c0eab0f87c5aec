// Package logctx passes a processor's logger to the transports in this repository. It uses the
// context, so that the logger also passes through an application's own code around them.
package logctx

import (
	"context"
	"log/slog"
)

type key struct{}

// With returns a context that carries the logger.
func With(ctx context.Context, logger *slog.Logger) context.Context {
	return context.WithValue(ctx, key{}, logger)
}

// From returns the logger that ctx carries, or the default logger if it has none.
func From(ctx context.Context) *slog.Logger {
	if logger, ok := ctx.Value(key{}).(*slog.Logger); ok {
		return logger
	}
	return slog.Default()
}
