package worker

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
)

// probed is a running processor for the topics rig.Orders and "other", with the defaults.
type probed struct {
	*rig.Rig
	processor *outbox.Processor
	arrived   chan time.Time
}

func startProbed(b *testing.B, r *rig.Rig, orders outbox.TopicConfig) probed {
	p := probed{Rig: r, arrived: make(chan time.Time, 1)}
	orders.Transport = outbox.TransportFunc(func(_ context.Context, d outbox.Delivery) (string, error) {
		if d.Type == "probe" {
			p.arrived <- time.Now()
		}
		return "", nil
	})
	var err error
	p.processor, err = outbox.NewProcessor(r.DB, outbox.ProcessorConfig{
		Topics: map[string]outbox.TopicConfig{rig.Orders: orders, "other": {Transport: orders.Transport}},
		Logger: slog.New(slog.DiscardHandler),
	})
	require.NoError(b, err)
	b.Cleanup(r.Start(p.processor))
	return p
}

// delay returns the milliseconds from the commit of a message to its transport. It pauses first, so
// that the messages meet the processor in different states.
func (p probed) delay(m outbox.Message) float64 {
	time.Sleep(137 * time.Millisecond)
	m.Type = "probe"
	rig.Enqueue(p, p.DB, m)
	committed := time.Now()
	return (<-p.arrived).Sub(committed).Seconds() * 1000
}

func reportDelays(b *testing.B, name string, delays []float64) {
	slices.Sort(delays)
	b.ReportMetric(delays[len(delays)/2], name+"-p50-ms")
	b.ReportMetric(delays[len(delays)-1], name+"-max-ms")
}

// BenchmarkDelayBesideScheduled measures how long a new message waits beside 200,000 ordering keys
// or tenants that have only scheduled messages. Run it with -benchtime 15x.
func BenchmarkDelayBesideScheduled(b *testing.B) {
	for _, c := range []struct {
		name, drop string
		fair       bool
	}{
		{"keys", "", false}, {"keys without the index", "outbox_recent", false},
		{"tenants", "", true}, {"tenants without the index", "outbox_due", true},
	} {
		b.Run(c.name, func(b *testing.B) {
			message := func(i int) outbox.Message {
				if c.fair {
					return outbox.Message{Topic: rig.Orders, TenantID: fmt.Sprint(i)}
				}
				return outbox.Message{Topic: rig.Orders, OrderingKey: fmt.Sprint(i)}
			}
			r := rig.NewOn(b, rig.Cluster(b), outbox.Plugin{Fair: c.fair})
			scheduled := make([]outbox.Message, 200_000)
			for i := range scheduled {
				scheduled[i] = message(i)
				scheduled[i].Delay = time.Hour
			}
			rig.Enqueue(b, r.DB, scheduled...)
			if c.drop != "" {
				r.Exec("DROP INDEX " + c.drop)
			}
			r.Exec("VACUUM ANALYZE outbox")
			p := startProbed(b, r, outbox.TopicConfig{})
			var same, other []float64
			for i := 0; b.Loop(); i++ {
				same = append(same, p.delay(message(-1-i)))
				other = append(other, p.delay(outbox.Message{Topic: "other"}))
			}
			reportDelays(b, "same", same)
			reportDelays(b, "other", other)
		})
	}
}

// BenchmarkDelayBesideASlowTenant measures what a backlog of 20,000 messages costs while its tenant
// is limited to two messages a second. Run it with -benchtime 60x.
func BenchmarkDelayBesideASlowTenant(b *testing.B) {
	r := rig.New(b)
	r.Enqueue(20_000, outbox.Message{Topic: rig.Orders, TenantID: "noisy"})
	p := startProbed(b, r, outbox.TopicConfig{Rate: policy.Rate{PerSecond: 2, PerTenant: true}})
	r.Await("the backlog is postponed", func() bool { return p.processor.Totals().Held >= 19_000 })
	before := p.processor.Totals().Claimed
	var delays []float64
	for i := 0; b.Loop(); i++ {
		delays = append(delays, p.delay(outbox.Message{Topic: rig.Orders, TenantID: fmt.Sprint(i)}))
	}
	reportDelays(b, "other", delays)
	b.ReportMetric(float64(p.processor.Totals().Claimed-before)/b.Elapsed().Seconds(), "claims/s")
	b.ReportMetric(rig.Scalar[float64](b, r.DB, "SELECT extract(epoch FROM max(due_at) - now()) FROM outbox"), "last-due-s")
}
