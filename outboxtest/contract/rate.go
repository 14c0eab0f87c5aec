package contract

import (
	"testing"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/outboxtest"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

// checkSetRate slows one tenant down, while the others go on.
func checkSetRate(t *testing.T, db *gorm.DB) {
	install(t, db)
	messages := mails(6)
	for i := range messages {
		messages[i].TenantID = "flood"
	}
	messages[5].TenantID = "other"
	enqueue(t, db, messages...)
	slow := outbox.TenantRate{Topic: topic, TenantID: "flood", PerSecond: 0.001, Note: "ana"}
	require.NoError(t, outbox.SetRate(db, slow))
	require.Equal(t, []outbox.TenantRate{slow}, must(outbox.Plugin{}.Rates(db))(t))
	require.Empty(t, must(outbox.Lanes(db))(t), "nothing is held")
	rec := outboxtest.NewRecorder()
	p := newProcessor(t, db, configure(rec))
	p.ProcessOnce(t.Context()) // reads the rates, with the query for topics with work
	p.ProcessOnce(t.Context())
	sent := map[string]int{}
	for _, d := range rec.Deliveries() {
		sent[d.TenantID]++
	}
	require.Equal(t, map[string]int{"flood": 1, "other": 1}, sent)

	slow.PerSecond = 0
	require.NoError(t, outbox.SetRate(db, slow))
	require.Empty(t, must(outbox.Plugin{}.Rates(db))(t))
	change(t, db, dueNow)
	p.ProcessOnce(t.Context())
	require.Equal(t, 6, rec.Count())
	slow.TenantID = ""
	require.ErrorIs(t, outbox.SetRate(db, slow), outbox.ErrInvalid)
}
