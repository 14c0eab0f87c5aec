package provider

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/gorm-outbox/outbox"
)

// LogStranger warns of a webhook that fails authentication. reason must quote nothing of the
// request.
func (r *Reports) LogStranger(ctx context.Context, reason string) {
	const text = "outbox: a delivery report failed authentication; " +
		"if it came from your provider, check the StatusConfig"
	if r.recent.admit(text) {
		cmp.Or(r.Logger, slog.Default()).WarnContext(ctx, text, "reason", reason)
	}
}

// report logs the type of an error, or its SQLSTATE. The text of the error may quote private data.
// OnError gets the errors after which the provider sends the report again.
func (r *Reports) report(ctx context.Context, err error) {
	again := !errors.Is(err, outbox.ErrInvalid)
	if r.OnError != nil && again {
		r.OnError(ctx, err)
	}
	text := "outbox: a delivery report was not recorded"
	if errors.As(err, new(functionError)) {
		text += ", because Undelivered failed"
	}
	kind := fmt.Sprintf("%T", err)
	var state interface{ SQLState() string }
	var function interface{ InvalidCode() string }
	if errors.As(err, &state) {
		kind = state.SQLState()
	} else if errors.As(err, &function) {
		kind = cmp.Or(function.InvalidCode(), kind)
	}
	if r.recent.admit(fmt.Sprint(text, kind, again)) {
		cmp.Or(r.Logger, slog.Default()).ErrorContext(ctx, text, "error", kind, "sent_again", again)
	}
}

// recentLines keeps a line from being logged more than once a minute. Anybody can send a webhook,
// and during an outage every one fails. The zero value is ready to use.
type recentLines struct {
	mu     sync.Mutex
	logged map[string]time.Time // few, because no line quotes a request
}

// admit reports whether a line may be logged now.
func (r *recentLines) admit(line string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if at, ok := r.logged[line]; ok && time.Since(at) < time.Minute {
		return false
	}
	if r.logged == nil {
		r.logged = map[string]time.Time{}
	}
	r.logged[line] = time.Now()
	return true
}
