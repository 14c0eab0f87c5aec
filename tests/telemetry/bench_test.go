package telemetry

import (
	"bytes"
	"context"
	"net/http"
	"net/http/httptest"
	"syscall"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/oteloutbox"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/metric/noop"
	sdkmetric "go.opentelemetry.io/otel/sdk/metric"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	tracenoop "go.opentelemetry.io/otel/trace/noop"
	"gorm.io/gorm"
)

// discard is an exporter that costs nothing.
type discard struct{}

func (discard) ExportSpans(context.Context, []sdktrace.ReadOnlySpan) error { return nil }
func (discard) Shutdown(context.Context) error                             { return nil }

// BenchmarkDrain delivers a backlog of ten thousand messages on PostgreSQL, without telemetry, with
// an SDK that is switched off, with one that samples a tenth of the traces, and with all of them.
// The transport does nothing, or posts the message to an HTTP server in this process.
func BenchmarkDrain(b *testing.B) {
	sdk := func(share float64) oteloutbox.Options {
		tracer := sdktrace.NewTracerProvider(
			sdktrace.WithBatcher(discard{}), sdktrace.WithSampler(sdktrace.TraceIDRatioBased(share)),
		)
		b.Cleanup(func() { require.NoError(b, tracer.Shutdown(context.Background())) })
		return oteloutbox.Options{
			TracerProvider: tracer,
			MeterProvider:  sdkmetric.NewMeterProvider(sdkmetric.WithReader(sdkmetric.NewManualReader())),
		}
	}
	tenth, all := sdk(0.1), sdk(1)
	for _, test := range []struct {
		name string
		opts *oteloutbox.Options
	}{
		{"off", nil},
		{"noop", &oteloutbox.Options{
			TracerProvider: tracenoop.NewTracerProvider(), MeterProvider: noop.NewMeterProvider(),
		}},
		{"tenth", &tenth},
		{"all", &all},
	} {
		var plugin outbox.Plugin
		if test.opts != nil {
			tel, err := oteloutbox.New(*test.opts)
			require.NoError(b, err)
			plugin.Instrument = tel
		}
		b.Run(test.name+"/nothing", func(b *testing.B) { benchDrain(b, plugin, rig.Accept) })
		b.Run(test.name+"/http", func(b *testing.B) { benchDrain(b, plugin, post(b)) })
	}
}

// post returns a transport that posts messages to an HTTP server.
func post(b *testing.B) outbox.TransportFunc {
	b.Helper()
	server := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	b.Cleanup(server.Close)
	client := server.Client()
	client.Transport.(*http.Transport).MaxIdleConnsPerHost = 100
	return func(ctx context.Context, d outbox.Delivery) (string, error) {
		request, err := http.NewRequestWithContext(
			ctx, http.MethodPost, server.URL, bytes.NewReader(d.Payload),
		)
		if err != nil {
			return "", err
		}
		response, err := client.Do(request)
		if err != nil {
			return "", err
		}
		return "", response.Body.Close()
	}
}

func benchDrain(b *testing.B, plugin outbox.Plugin, transport outbox.TransportFunc) {
	b.Helper()
	const backlog = 10_000
	db := rig.OpenGorm(b, rig.Postgres(b), gorm.Config{})
	require.NoError(b, db.Use(plugin))
	p, err := outbox.NewProcessor(db, outbox.ProcessorConfig{
		Transports: rig.Only(transport), BatchSize: 1000, Timeout: time.Second,
	})
	require.NoError(b, err)
	messages := make([]outbox.Message, backlog)
	for i := range messages {
		messages[i] = order("bench")
	}
	var cpu time.Duration
	for b.Loop() {
		b.StopTimer()
		rig.Enqueue(b, db, messages...)
		before := cpuTime(b)
		b.StartTimer()
		require.Equal(b, backlog, p.ProcessAll(b.Context()).Sent)
		cpu += cpuTime(b) - before
	}
	b.ReportMetric(float64(cpu.Microseconds())/float64(b.N*backlog), "cpu-µs/message")
	b.ReportMetric(float64(b.N*backlog)/b.Elapsed().Seconds(), "messages/s")
}

// cpuTime is what this process has used. Unlike the rate it does not depend on what else runs.
func cpuTime(b *testing.B) time.Duration {
	b.Helper()
	var u syscall.Rusage
	require.NoError(b, syscall.Getrusage(syscall.RUSAGE_SELF, &u))
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}
