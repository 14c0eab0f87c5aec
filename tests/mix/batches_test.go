package mix

import (
	"context"
	"log/slog"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/gorm-outbox/outbox/tests/internal/virtual"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

// mailing is one batch of 200 messages, of which five are bad. Calls take two seconds.
type mailing struct {
	config outbox.TopicConfig
	bad    func(context.Context) error // the result of a call with a bad message
}

func (m mailing) call(ctx context.Context, ds []outbox.Delivery) ([]outbox.BatchResult, error) {
	select {
	case <-time.After(2 * time.Second):
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	if slices.ContainsFunc(ds, func(d outbox.Delivery) bool { return d.Type == "bad" }) {
		return nil, m.bad(ctx)
	}
	return make([]outbox.BatchResult, len(ds)), nil
}

// run starts a job every ten minutes, beside other mail, and returns how many of the 195 good
// messages were sent.
func (m mailing) run(t *testing.T, lasts time.Duration) (sent int) {
	c, dsn := config{Engine: "sqlite"}, virtual.Create(t, "sqlite")
	synctest.Test(t, func(t *testing.T) {
		db, _ := c.connect(openDatabase(t, c, dsn))
		var err error
		m.config.Transport, err = outbox.Batch(outbox.BatchConfig{Size: 200}, m.call)
		require.NoError(t, err)
		ms := slices.Repeat([]outbox.Message{{Topic: topic, Type: "good"}}, 200)
		for i := 7; i < len(ms); i += 40 {
			ms[i].Type = "bad"
		}
		rig.Enqueue(t, db, ms...)
		for end := time.Now().Add(lasts); time.Now().Before(end); time.Sleep(10 * time.Minute) {
			p, err := outbox.NewProcessor(db, outbox.ProcessorConfig{
				Topics: map[string]outbox.TopicConfig{topic: m.config}, Logger: slog.New(slog.DiscardHandler),
			})
			require.NoError(t, err)
			require.Zero(t, p.ProcessAll(t.Context()).Errors)
			rig.Enqueue(t, db, outbox.Message{Topic: topic, Type: "receipt"})
		}
		sent = rig.Scalar[int](t, db, "SELECT count(*) FROM outbox WHERE type = 'good' AND status = 'sent'")
	})
	return sent
}

// Each attempt has time for only one call that hangs, so the search takes several.
func TestGoodMessagesLeaveABatchWithSeveralHangingOnes(t *testing.T) {
	hangs := func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() }
	require.Equal(t, 195, mailing{bad: hangs}.run(t, 24*time.Hour))
}

// A call that the Timeout cuts off would fail its messages, because they may have been sent.
func TestASearchForBadAddressesCutsOffNoCall(t *testing.T) {
	refuses := func(context.Context) error { return &policy.Failure{Category: policy.CategoryNumber} }
	m := mailing{outbox.TopicConfig{AtMostOnce: true, Timeout: 15 * time.Second}, refuses}
	require.Equal(t, 195, m.run(t, 2*time.Hour))
}

func TestGroupsWithAtMostOnceCauseAWarning(t *testing.T) {
	batches := func(group func(outbox.Delivery) string) outbox.Transport {
		transport, err := outbox.Batch(outbox.BatchConfig{Size: 10, Group: group},
			func(context.Context, []outbox.Delivery) ([]outbox.BatchResult, error) { return nil, errLost })
		require.NoError(t, err)
		return transport
	}
	grouped := batches(func(d outbox.Delivery) string { return d.TenantID })
	db := rig.OpenSQLite(t, gorm.Config{})
	require.NoError(t, db.Use(outbox.Plugin{}))
	p, err := outbox.NewProcessor(db, outbox.ProcessorConfig{
		Topics: map[string]outbox.TopicConfig{
			"both":    {Transport: grouped, AtMostOnce: true},
			"grouped": {Transport: grouped},
			"once":    {Transport: batches(nil), AtMostOnce: true},
		},
		Logger: slog.New(slog.DiscardHandler),
	})
	require.NoError(t, err)
	warnings := p.ProcessAll(t.Context()).Warnings
	require.Len(t, warnings, 1)
	require.Contains(t, warnings[0], `batches of "both" may be small`)
}
