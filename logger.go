package outbox

import (
	"context"
	"log/slog"
)

// defaultLogger passes warnings and errors to the default logger of package slog.
func defaultLogger() *slog.Logger { return slog.New(fromWarnings{slog.Default().Handler()}) }

// fromWarnings is the handler of the default Logger. It drops records below the warning level.
type fromWarnings struct{ slog.Handler }

func (h fromWarnings) Enabled(ctx context.Context, level slog.Level) bool {
	return level >= slog.LevelWarn && h.Handler.Enabled(ctx, level)
}

func (h fromWarnings) WithAttrs(attrs []slog.Attr) slog.Handler {
	return fromWarnings{h.Handler.WithAttrs(attrs)}
}

func (h fromWarnings) WithGroup(name string) slog.Handler {
	return fromWarnings{h.Handler.WithGroup(name)}
}
