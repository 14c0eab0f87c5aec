package worker

import (
	"context"
	"errors"
	"log/slog"
	"runtime"
	"strings"
	"sync"
	"testing"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/outboxtest/sqlitetest"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

type mark struct{}

// marker is an Instrument that marks the context of each attempt with the type of its message.
type marker struct {
	mu       sync.Mutex
	headers  map[string]string
	enqueued []string
	ended    map[string][]string // by type of message: the statuses that done got
	totals   func() outbox.Summary
	panics   bool
}

func (m *marker) Enqueue(
	_ context.Context, table string, ms []outbox.Message,
) (map[string]string, func([]outbox.Receipt, error)) {
	return m.headers, func(rs []outbox.Receipt, err error) {
		result := "refused"
		if err == nil && len(rs) == len(ms) {
			result = "written"
		}
		m.enqueued = append(m.enqueued, table+" "+result)
	}
}

func (m *marker) Attempt(
	ctx context.Context, _ string, d outbox.Delivery,
) (context.Context, func(outbox.Attempt)) {
	if m.panics {
		panic("instrument")
	}
	return context.WithValue(ctx, mark{}, d.Type), func(a outbox.Attempt) {
		m.mu.Lock()
		defer m.mu.Unlock()
		status := "not asked"
		if a.Status != "" {
			status = string(a.Status) + " " + string(a.Category)
		}
		m.ended[d.Type] = append(m.ended[d.Type], strings.TrimSpace(status))
	}
}

func (m *marker) Processor(_ string, _ outbox.ProcessorConfig, totals func() outbox.Summary) {
	m.totals = totals
}

// markedLines collects the marks of the contexts that lines are logged with.
type markedLines struct {
	slog.Handler
	note func(ctx context.Context, where string)
}

func (markedLines) Enabled(context.Context, slog.Level) bool { return true }

func (h markedLines) Handle(ctx context.Context, r slog.Record) error {
	if strings.HasPrefix(r.Message, "outbox: message") || strings.HasPrefix(r.Message, "outbox: delivery") {
		h.note(ctx, "log")
	}
	return nil
}

// TestTheContextOfAnAttemptIsEverywhere: the transport, the hook and the log get the context
// that the instrument made, and the instrument hears of every attempt once, however it ends.
func TestTheContextOfAnAttemptIsEverywhere(t *testing.T) {
	m := &marker{ended: map[string][]string{}}
	db := sqlitetest.Open(t, outbox.Plugin{Instrument: m})
	enqueueAll(t, db, ofTypes("sent", "refused", "panic", "goexit", "held")...)
	seen := map[string]int{}
	note := func(ctx context.Context, where string) {
		m.mu.Lock()
		defer m.mu.Unlock()
		kind, _ := ctx.Value(mark{}).(string)
		seen[kind+" "+where]++
	}
	p, err := outbox.NewProcessor(db, outbox.ProcessorConfig{
		Transports: map[string]outbox.Transport{"orders": outbox.TransportFunc(
			func(ctx context.Context, d outbox.Delivery) (string, error) {
				note(ctx, "transport")
				return misbehave(d.Type)
			},
		)},
		Logger: slog.New(markedLines{note: note}),
		OnEvent: func(ctx context.Context, e outbox.Event) {
			if e.Kind == outbox.EventAttempted {
				note(ctx, "event")
			}
		},
	})
	require.NoError(t, err)
	summary := p.ProcessOnce(context.Background())

	require.Equal(t, 5, summary.Claimed)
	require.Equal(t, map[string][]string{
		"sent": {"sent"}, "refused": {"rejected rejected"}, "panic": {"pending panic"},
		"goexit": {"pending panic"}, "held": {"not asked"},
	}, m.ended)
	want := map[string]int{"held transport": 1}
	for _, kind := range []string{"sent", "refused", "panic", "goexit"} {
		want[kind+" transport"], want[kind+" event"], want[kind+" log"] = 1, 1, 1
	}
	require.Equal(t, want, seen)
	require.Equal(t, p.Totals(), m.totals())
	require.Equal(t, []string{"outbox written"}, m.enqueued)
}

func ofTypes(types ...string) []outbox.Message {
	ms := make([]outbox.Message, len(types))
	for i, kind := range types {
		ms[i] = outbox.Message{Topic: "orders", Type: kind}
	}
	return ms
}

func misbehave(kind string) (string, error) {
	switch kind {
	case "refused":
		return "", policy.Failure{Category: policy.CategoryRejected}
	case "panic":
		panic("transport")
	case "goexit":
		runtime.Goexit()
	case "held":
		return "", policy.Failure{Category: policy.CategoryRateLimited, Unattempted: true}
	}
	return "", nil
}

// TestTheInstrumentsHeadersYield: a message's own headers win, and added ones never make a message
// invalid.
func TestTheInstrumentsHeadersYield(t *testing.T) {
	added := map[string]string{"traceparent": "ours", "tracestate": "ours"}
	long := strings.Repeat("x", 16<<10-20)
	for _, test := range []struct {
		name      string
		own, want map[string]string
	}{
		{"no header", nil, added},
		{"another header", map[string]string{"a": "b"}, map[string]string{
			"a": "b", "traceparent": "ours", "tracestate": "ours",
		}},
		{"one of them", map[string]string{"traceparent": "own"}, map[string]string{"traceparent": "own"}},
		{"no room", map[string]string{"a": long}, map[string]string{"a": long}},
	} {
		t.Run(test.name, func(t *testing.T) {
			db := sqlitetest.Open(t, outbox.Plugin{Instrument: &marker{headers: added}})
			enqueueAll(t, db, outbox.Message{Topic: "orders", Headers: test.own})
			r, err := outbox.Get(db, 1, outbox.GetOptions{Reveal: true})
			require.NoError(t, err)
			headers := map[string]string{}
			for name, value := range r.Headers {
				headers[name], _ = value.(string)
			}
			require.Equal(t, test.want, headers)
		})
	}
}

// TestABrokenInstrumentCostsNoMessage: its panic is not the message's.
func TestABrokenInstrumentCostsNoMessage(t *testing.T) {
	m := &marker{panics: true}
	db := sqlitetest.Open(t, outbox.Plugin{Instrument: m})
	enqueueAll(t, db, ofTypes("sent")...)
	p, err := outbox.NewProcessor(db, outbox.ProcessorConfig{
		Transports: map[string]outbox.Transport{"orders": outbox.TransportFunc(
			func(context.Context, outbox.Delivery) (string, error) { return "", nil },
		)},
	})
	require.NoError(t, err)
	require.Equal(t, 1, p.ProcessOnce(context.Background()).Sent)

	undo := errors.New("undo")
	require.ErrorIs(t, db.Transaction(func(tx *gorm.DB) error {
		_, err := outbox.Enqueue(tx, outbox.Message{})
		require.ErrorIs(t, err, outbox.ErrInvalid)
		return undo
	}), undo)
	require.Equal(t, []string{"outbox written", "outbox refused"}, m.enqueued)
}
