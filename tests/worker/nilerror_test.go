package worker

import (
	"context"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"gorm.io/gorm"
)

// appError is an error whose methods panic on a nil pointer.
type appError struct{ cause error }

func (e *appError) Error() string { return e.cause.Error() }
func (e *appError) Unwrap() error { return e.cause }

type failingListener struct{ err error }

func (l failingListener) Listen(context.Context, string, func()) error { return l.err }

// nilErrorLog notes whether a line names the cause.
type nilErrorLog struct{ named atomic.Bool }

func (l *nilErrorLog) Write(line []byte) (int, error) {
	if strings.Contains(string(line), "error=error_method_panicked") {
		l.named.Store(true)
	}
	return len(line), nil
}

func TestANilPointerAsACallbacksErrorIsLogged(t *testing.T) {
	var err *appError
	only := rig.Only(rig.Accept)
	for name, cfg := range map[string]outbox.ProcessorConfig{
		"DeadLetter": {Topics: map[string]outbox.TopicConfig{"email": {
			Transport: rig.ByType, DeadLetter: func(*gorm.DB, outbox.Record) error { return err },
		}}},
		"Sink": {Transports: only, Retention: outbox.Retention{
			Sent: time.Second, Sink: func(*gorm.DB, []outbox.Record) error { return err },
		}},
		"Settings": {Transports: only, Settings: func(context.Context) (outbox.Settings, error) {
			return outbox.Settings{}, err
		}},
		"Listener": {Transports: only, Listener: failingListener{err}},
	} {
		t.Run(name, func(t *testing.T) {
			r := rig.New(t)
			r.Enqueue(1, outbox.Message{})
			r.Enqueue(1, rig.Mail("rejected"))
			var log nilErrorLog
			cfg.Logger = slog.New(slog.NewTextHandler(&log, nil))
			r.Start(r.Processor(r.DB, cfg))
			r.Await("the line in the log", log.named.Load)
		})
	}
}
