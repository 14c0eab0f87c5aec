package alerts

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/oteloutbox"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/gorm-outbox/outbox/tests/internal/virtual"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/otlptranslator"
	"github.com/stretchr/testify/require"
	otelprom "go.opentelemetry.io/otel/exporters/prometheus"
	sdkmetric "go.opentelemetry.io/otel/sdk/metric"
	"gorm.io/gorm"
)

// requireStated requires that a guide has a phrase, however its lines are wrapped.
func requireStated(t *testing.T, guide, phrase string) {
	text := strings.Join(strings.Fields(read(t, "../../docs/"+guide)), " ")
	require.True(t, strings.Contains(text, phrase), "%s does not say %q", guide, phrase)
}

func TestAlertsThatNeedFrequentJobs(t *testing.T) {
	rig.Long(t, "promtool")
	broken := outbox.TopicConfig{DeadLetter: func(*gorm.DB, outbox.Record) error { return errors.New("broken") }}
	for _, c := range []struct {
		alert         string
		config        outbox.TopicConfig
		cause         func(*shop)
		limit, beyond int // minutes between jobs
	}{
		{"OutboxDatabase", outbox.TopicConfig{}, func(s *shop) { refuseClaims(s); s.enqueue(1, outbox.Message{}) }, 5, 10},
		{"OutboxDeadLetterFailing", broken, fail(1, outbox.Message{}, policy.CategoryNumber), 15, 30},
	} {
		requireStated(t, "telemetry.md", fmt.Sprintf("`%s` needs a run more often than every %d minutes", c.alert, c.limit))
		for minutes, fires := range map[int]string{c.limit - 1: c.alert, c.beyond: ""} {
			t.Run(fmt.Sprint(c.alert, " every ", minutes), func(t *testing.T) {
				t.Parallel()
				s := &shop{dsn: virtual.Create(t, "postgres"), jobs: true, jobEvery: time.Duration(minutes) * time.Minute}
				query := fmt.Sprintf(`max_over_time(ALERTS{alertstate="firing", alertname=%q}[1d])`, c.alert)
				var last int
				synctest.Test(t, func(t *testing.T) {
					defer s.stop()
					s.open(t, c.config)
					c.cause(s)
					s.pass(2*minutes + c.limit + 2)
					last = s.samples.minute()
				})
				s.samples.evaluate(t, expectation{query, last, fires})
			})
		}
	}
}

// Three databases with 100 topics each exceed the SDK's default limit.
func TestALargeFleetNeedsAHigherCardinalityLimit(t *testing.T) {
	requireStated(t, "sharding.md", "keeps 2,000 series")
	requireStated(t, "sharding.md", "`WithCardinalityLimit`")
	var messages []outbox.Message
	for i := range 100 {
		messages = append(messages, outbox.Message{Topic: fmt.Sprint("topic-", i)})
	}
	count := func(options ...sdkmetric.Option) (series, merged int) {
		registry := prometheus.NewRegistry()
		exporter, err := otelprom.New(
			otelprom.WithRegisterer(registry),
			otelprom.WithTranslationStrategy(otlptranslator.UnderscoreEscapingWithSuffixes),
		)
		require.NoError(t, err)
		provider := sdkmetric.NewMeterProvider(append(options, sdkmetric.WithReader(exporter))...)
		for _, name := range []string{"EU", "US", "ASIA"} {
			tel, err := oteloutbox.New(oteloutbox.Options{MeterProvider: provider, Database: name})
			require.NoError(t, err)
			db := rig.OpenSQLite(t, gorm.Config{})
			require.NoError(t, db.Use(outbox.Plugin{Instrument: tel}))
			rig.Enqueue(t, db, messages...)
			require.NoError(t, tel.Backlog(db))
		}
		for name := range gather(t, "{", registry) {
			if strings.HasPrefix(name, "outbox_messages{") {
				series++
				merged += strings.Count(name, `otel_metric_overflow="true"`)
			}
		}
		return series, merged
	}
	series, merged := count()
	require.Equal(t, []int{2000, 1}, []int{series, merged})
	series, merged = count(sdkmetric.WithCardinalityLimit(10_000))
	require.Equal(t, []int{3 * 100 * 7, 0}, []int{series, merged})
}
