// Package libtnb tests the outbox with github.com/libtnb/sqlite, whose driver returns computed text
// as a time if it looks like one. It is apart from package drivers, and cannot use rig, because this
// driver and the pure Go driver of the other tests both register themselves as "sqlite".
package libtnb

import (
	"context"
	"fmt"
	"log/slog"
	"path/filepath"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/internal/store"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/libtnb/sqlite"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
	"gorm.io/gorm/logger"
)

const day = "2026-03-04"

func open(t *testing.T, plugin outbox.Plugin, ms ...outbox.Message) *gorm.DB {
	t.Helper()
	dsn := filepath.Join(t.TempDir(), "app.db") + "?_txlock=immediate&_pragma=journal_mode(WAL)"
	db, err := gorm.Open(sqlite.Open(dsn), &gorm.Config{Logger: logger.Discard})
	require.NoError(t, err)
	pool, err := db.DB()
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, pool.Close()) })
	require.NoError(t, db.Use(plugin))
	require.NoError(t, db.Transaction(func(tx *gorm.DB) error {
		_, err := outbox.EnqueueAll(tx, ms)
		return err
	}))
	return db
}

// deliver runs a processor, one message at a time, until nothing is due. It returns the deliveries.
func deliver(t *testing.T, db *gorm.DB, answer error) (all []outbox.Delivery) {
	t.Helper()
	transport := outbox.TransportFunc(func(_ context.Context, d outbox.Delivery) (string, error) {
		all = append(all, d)
		return day, answer
	})
	p, err := outbox.NewProcessor(db, outbox.ProcessorConfig{
		Transports: map[string]outbox.Transport{day: transport},
		BatchSize:  1, Concurrency: 1, Logger: slog.New(slog.DiscardHandler),
	})
	require.NoError(t, err)
	summary := p.ProcessAll(t.Context())
	require.Empty(t, summary.LastError)
	return all
}

func TestADeliveryKeepsTextThatLooksLikeADate(t *testing.T) {
	plain := outbox.Message{Topic: day, TenantID: day, Type: day, Recipient: day}
	ordered := plain
	ordered.OrderingKey = day
	db := open(t, outbox.Plugin{}, plain, ordered)
	all := deliver(t, db, nil)
	require.Len(t, all, 2)
	for _, d := range all {
		require.Equal(t, []string{day, day, day, day}, []string{d.TenantID, d.Topic, d.Type, d.Recipient})
	}
	require.Equal(t, day, all[0].OrderingKey+all[1].OrderingKey)
}

// A fair claim continues at the tenant after its last one. As a time, that tenant would be skipped.
func TestFairClaimsVisitEachTenantInTurn(t *testing.T) {
	var ms []outbox.Message
	var want []string
	for range 2 {
		for _, tenant := range []string{"2026-03-03", day, "2026-03-05"} {
			ms, want = append(ms, outbox.Message{Topic: day, TenantID: tenant}), append(want, tenant)
		}
	}
	var got []string
	for _, d := range deliver(t, open(t, outbox.Plugin{Fair: true}, ms...), nil) {
		got = append(got, d.TenantID)
	}
	require.Equal(t, want, got)
}

// A fair claim that finds nothing in 1,000 tenants continues at the next one with a due message.
func TestFairClaimsReachATenantBehindIdleOnes(t *testing.T) {
	ms := []outbox.Message{{Topic: day, TenantID: day}}
	for n := range 1001 {
		ms = append(ms, outbox.Message{Topic: day, TenantID: fmt.Sprint("1-", n), Delay: time.Hour})
	}
	db := open(t, outbox.Plugin{Fair: true}, ms...)
	s, err := store.New("sqlite", store.Options{
		Table: "outbox", TenantName: "tenant_id", TenantType: "text", Fair: true, Record: outbox.Record{},
	})
	require.NoError(t, err)
	claims, step, err := s.On(db).ClaimFair(t.Context(), store.ClaimRequest{Topic: day, Limit: 1, Run: 1})
	require.NoError(t, err)
	require.Empty(t, claims)
	require.Equal(t, day, step.Next)
}

func TestAPausedTenantIsHeld(t *testing.T) {
	db := open(t, outbox.Plugin{}, outbox.Message{Topic: day, TenantID: day})
	require.NoError(t, outbox.Pause(db, outbox.Lane{Topic: day, TenantID: day}, outbox.PauseOptions{}))
	require.Empty(t, deliver(t, db, nil))
	lanes, err := outbox.Lanes(db)
	require.NoError(t, err)
	require.Equal(t, day, lanes[0].TenantID)
}

func TestAnOperatorSeesTheTenant(t *testing.T) {
	db := open(t, outbox.Plugin{}, outbox.Message{Topic: day, TenantID: day, IdempotencyKey: day})
	deliver(t, db, &policy.Failure{Category: policy.CategoryNumber})

	records, err := outbox.List(db, outbox.ListOptions{Filter: outbox.Filter{IdempotencyKey: day}})
	require.NoError(t, err)
	require.Equal(t, day, records[0].TenantID, "List")
	failures, err := outbox.FailuresByCause(db, outbox.Filter{All: true})
	require.NoError(t, err)
	require.Equal(t, day, failures[0].Tenants[0].TenantID, "FailuresByCause")
	top, err := outbox.TopTenants(db, day)
	require.NoError(t, err)
	require.Equal(t, day, top.Tenants[0].TenantID, "TopTenants")
	now := time.Now()
	period, err := outbox.StatsByPeriod(db, outbox.PeriodOptions{From: now.Add(-time.Hour), To: now.Add(time.Hour)})
	require.NoError(t, err)
	require.Equal(t, day, period.Causes[0].TenantID, "StatsByPeriod")
}

func TestAMessageIsSentAgainToItsTenant(t *testing.T) {
	db := open(t, outbox.Plugin{}, outbox.Message{Topic: day, TenantID: day})
	first := deliver(t, db, nil)
	_, err := outbox.SendAgain(db, outbox.RedriveOptions{Filter: outbox.Filter{IDs: []int64{first[0].ID}}})
	require.NoError(t, err)
	require.Equal(t, day, deliver(t, db, nil)[0].TenantID)
}

func TestATenantMayBeANumber(t *testing.T) {
	plugin := outbox.Plugin{Tenant: outbox.TenantColumn{Type: "bigint"}}
	db := open(t, plugin, outbox.Message{Topic: day, TenantID: "20260304"})
	require.Equal(t, "20260304", deliver(t, db, nil)[0].TenantID)
}
