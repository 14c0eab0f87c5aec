package alerts

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/internal/testbin"
	"github.com/gorm-outbox/outbox/internal/testnet"
	"github.com/gorm-outbox/outbox/oteloutbox"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/gorm-outbox/outbox/tests/internal/server"
	"github.com/gorm-outbox/outbox/transports/receive"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	"github.com/prometheus/otlptranslator"
	"github.com/stretchr/testify/require"
	otelprom "go.opentelemetry.io/otel/exporters/prometheus"
	sdkmetric "go.opentelemetry.io/otel/sdk/metric"
	"gorm.io/gorm"
)

// target is a process with the default Options, which reports the backlog of its service.
type target struct {
	*httptest.Server
	job       string
	db        *gorm.DB
	telemetry *oteloutbox.Telemetry
}

func newTarget(t *testing.T, service *rig.Rig, job string) target {
	registry := prometheus.NewRegistry()
	exporter, err := otelprom.New(otelprom.WithRegisterer(registry),
		otelprom.WithTranslationStrategy(otlptranslator.UnderscoreEscapingWithSuffixes))
	require.NoError(t, err)
	tel, err := oteloutbox.New(oteloutbox.Options{
		MeterProvider: sdkmetric.NewMeterProvider(sdkmetric.WithReader(exporter)), Interval: time.Second,
	})
	require.NoError(t, err)
	instrumented := *service
	instrumented.Plugin.Instrument = tel
	db := instrumented.Open()
	require.NoError(t, tel.Backlog(db))
	metrics := httptest.NewServer(promhttp.HandlerFor(registry, promhttp.HandlerOpts{}))
	t.Cleanup(metrics.Close)
	return target{metrics, job, db, tel}
}

// monitor is a Prometheus server.
type monitor struct {
	t   *testing.T
	url string
}

// startMonitor scrapes the targets every second, and evaluates the shipped rules. Those fire
// without their delay, and take a consumer for stuck after a second.
func startMonitor(t *testing.T, targets ...target) monitor {
	dir := t.TempDir()
	write := func(name, text string) string {
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
		return filepath.Join(dir, name)
	}
	delay := regexp.MustCompile(`(?m)^ +for: \w+\n`)
	write("outbox.rules", delay.ReplaceAllString(read(t, rulesFile), ""))
	write("consumer.rules", strings.Replace(delay.ReplaceAllString(read(t, consumerRules), ""), "> 300", "> 1", 1))
	config := `
global: {scrape_interval: 1s, evaluation_interval: 1s}
rule_files: [outbox.rules, consumer.rules]
scrape_configs:
- job_name: all
  static_configs:`
	for _, target := range targets {
		config += fmt.Sprintf("\n  - {targets: [%q], labels: {job: %s}}", target.Listener.Addr(), target.job)
	}
	program, err := testbin.Find("prometheus")
	require.NoError(t, err)
	port, err := testnet.FreePort()
	require.NoError(t, err)
	address := fmt.Sprint("127.0.0.1:", port)
	cmd := exec.Command(program, "--config.file="+write("config.yml", config),
		"--storage.tsdb.path="+filepath.Join(dir, "data"), "--web.listen-address="+address, "--log.level=warn")
	cmd.Env, cmd.Stderr = []string{}, t.Output()
	running, err := server.Start(cmd)
	require.NoError(t, err)
	t.Cleanup(func() { running.End(syscall.SIGTERM) })
	return monitor{t, "http://" + address + "/api/v1/"}
}

// get decodes an answer of the API, and leaves data as it is while the server is starting.
func (m monitor) get(path string, data any) {
	if response, err := http.Get(m.url + path); err == nil {
		defer response.Body.Close()
		_ = json.NewDecoder(response.Body).Decode(&struct{ Data any }{data})
	}
}

type alert struct{ Labels, Annotations map[string]string }

func (m monitor) alerts(name string) []alert {
	var data struct{ Alerts []alert }
	m.get("alerts", &data)
	return slices.DeleteFunc(data.Alerts, func(a alert) bool { return a.Labels["alertname"] != name })
}

// awaitSeries waits until a query has that many results.
func (m monitor) awaitSeries(n int, query string) {
	rig.Await(m.t, fmt.Sprint(n, " series of ", query), func() bool {
		var data struct{ Result []any }
		m.get("query?query="+query, &data)
		return len(data.Result) == n
	})
}

// awaitOnly waits until an alert fires for a database, and requires that it fires for no other.
func (m monitor) awaitOnly(name, database string) {
	var firing []alert
	rig.Await(m.t, name+" of "+database, func() bool {
		firing = m.alerts(name)
		return slices.ContainsFunc(firing, func(a alert) bool { return a.Labels["db_namespace"] == database })
	})
	require.Len(m.t, firing, 1)
}

func (m monitor) awaitDescription(name, text string) {
	rig.Await(m.t, name+" with "+text, func() bool {
		return slices.ContainsFunc(m.alerts(name), func(a alert) bool {
			return strings.HasSuffix(a.Annotations["description"], text)
		})
	})
}

func TestOneOfTwoServicesDiesOnARealPrometheus(t *testing.T) {
	rig.Long(t, "Prometheus")
	for name, jobs := range map[string][4]string{
		"a job for each process": {"shop-web", "shop-worker", "billing-web", "billing-worker"},
		"one job for all":        {"pods", "pods", "pods", "pods"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			shop, billing := rig.New(t), rig.New(t)
			for _, service := range []*rig.Rig{shop, billing} {
				service.Enqueue(1, outbox.Message{})
				service.Exec("UPDATE outbox SET due_at = due_at - interval '1 hour', created_at = created_at - interval '1 hour'")
			}
			require.NoError(t, outbox.Pause(shop.DB, outbox.Lane{Topic: rig.Orders}, outbox.PauseOptions{}))
			shopWeb, shopWorker := newTarget(t, shop, jobs[0]), newTarget(t, shop, jobs[1])
			billingWeb, billingWorker := newTarget(t, billing, jobs[2]), newTarget(t, billing, jobs[3])
			m := startMonitor(t, shopWeb, shopWorker, billingWeb, billingWorker)
			database := rig.Scalar[string](t, billing.DB, "SELECT current_database()")

			m.awaitSeries(4, "outbox_backlog_up")
			m.awaitOnly("OutboxLate", database) // the shop's pause is no excuse for billing

			shopWorker.Close() // its web process still reports the outbox
			m.awaitSeries(3, "outbox_backlog_up")
			billingWeb.Close()
			billingWorker.Close()
			m.awaitOnly("OutboxBlind", database)
		})
	}
}

func TestAlertsNameAnUnknownTypeOnARealPrometheus(t *testing.T) {
	rig.Long(t, "Prometheus")
	t.Parallel()
	const remedy = "\nThe type %q has no handler. Deploy one, or skip the type in a Fallback."
	service := rig.New(t)
	process := newTarget(t, service, "shop")
	service.Enqueue(1, outbox.Message{Type: "refunded", MaxAttempts: 1})
	m := startMonitor(t, process)
	m.awaitSeries(1, "outbox_oldest_due_age_seconds")
	handler := outbox.Define[any](rig.Orders, "placed").Handle(
		func(context.Context, any, outbox.Delivery) error { return nil })

	service.Processor(process.db, outbox.ProcessorConfig{Transports: rig.Only(handler.Send)}).ProcessOnce(t.Context())
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	running.Go(func() {
		cfg := receive.Config{Instrument: process.telemetry.Consumer("warehouse"), Logger: slog.New(slog.DiscardHandler)}
		_ = receive.Handle(t.Context(), cfg, handler, outbox.Delivery{Topic: rig.Orders, Type: "returned", MessageID: "1"})
	})
	m.awaitDescription("OutboxDead", "--died-from."+fmt.Sprintf(remedy, "refunded"))
	m.awaitDescription("OutboxConsumerStuck", "after a fix."+fmt.Sprintf(remedy, "returned"))
}
