package telemetry

import (
	"log/slog"
	"runtime"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/oteloutbox"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/metric"
	"go.opentelemetry.io/otel/metric/noop"
	sdkmetric "go.opentelemetry.io/otel/sdk/metric"
	"gorm.io/gorm"
)

const undelivered = "outbox.recent.undelivered"

// failFirstMessage reports the first message of a new database as failed, before a worker has
// recorded it as sent.
func failFirstMessage(t *testing.T, o oteloutbox.Options) {
	instrument, err := oteloutbox.New(o)
	require.NoError(t, err)
	db := telemetry{Telemetry: instrument}.install(t)
	rig.Enqueue(t, db, order(""))
	reference := rig.Scalar[string](t, db, "SELECT id || '-' || message_id FROM outbox")
	require.NoError(t, db.Transaction(func(tx *gorm.DB) error {
		_, err := outbox.RecordReport(tx, outbox.DeliveryReport{
			Reference: reference, Status: outbox.ReportFailed, At: time.Now(),
		})
		return err
	}))
}

func TestEachDatabaseOfAFleetCountsItsReports(t *testing.T) {
	tel := telemetry{reader: sdkmetric.NewManualReader()}
	provider := sdkmetric.NewMeterProvider(sdkmetric.WithReader(tel.reader))
	for _, database := range []string{"EU", "US"} {
		failFirstMessage(t, oteloutbox.Options{MeterProvider: provider, Database: database})
		require.EqualValues(t, 1, total(tel.collect(t)[undelivered], "outbox.table", database+"/outbox"))
	}
}

func TestAFailureReportIsLoggedUnlessMetricsAreExported(t *testing.T) {
	defer slog.SetDefault(slog.Default())
	exporting := sdkmetric.NewMeterProvider(sdkmetric.WithReader(sdkmetric.NewManualReader()))
	for provider, want := range map[metric.MeterProvider]int{
		exporting: 0, nil: 1, noop.NewMeterProvider(): 1, sdkmetric.NewMeterProvider(): 1,
	} {
		var log strings.Builder
		slog.SetDefault(slog.New(slog.NewTextHandler(&log, nil)))
		failFirstMessage(t, oteloutbox.Options{MeterProvider: provider})
		require.Equal(t, want, strings.Count(log.String(), "raises no alert"), "%T", provider)
	}
}

func TestAMillionReportsAreCountedInLittleMemory(t *testing.T) {
	heap := func() int64 {
		var stats runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&stats)
		return int64(stats.HeapAlloc)
	}
	synctest.Test(t, func(t *testing.T) {
		tel := newTelemetry(t, oteloutbox.Options{})
		count := func(topic string) float64 {
			return total(tel.collect(t)[undelivered], "messaging.destination.name", topic)
		}
		before := heap()
		for id := range int64(1_000_000) {
			tel.Undelivered(t.Context(), "outbox", "flood", id, time.Time{})
		}
		require.Less(t, heap()-before, int64(4<<20), "the IDs alone have 8 MB")

		for range 2 {
			tel.Undelivered(t.Context(), "outbox", "calm", 1, time.Time{})
			time.Sleep(7 * time.Minute)
		}
		require.EqualValues(t, 1_000_000, count("flood"))
		require.EqualValues(t, 1, count("calm"), "another topic still recognizes repeats")
		time.Sleep(2 * time.Minute)
		require.Zero(t, count("flood"))
		require.Zero(t, count("calm"), "a repeat does not prolong the count")
	})
}
