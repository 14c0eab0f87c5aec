package contract

import (
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/outboxtest"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

// checkPauseType pauses the newsletter of a topic, whose password resets go on, with and without
// ordering keys. A message behind a paused one of its key waits.
func checkPauseType(t *testing.T, db *gorm.DB) {
	install(t, db)
	lane := outbox.Lane{Topic: topic, Type: "newsletter"}
	keyed := func(kind, key string) outbox.Message {
		m := mail(kind)
		m.OrderingKey = key
		return m
	}
	held := enqueue(t, db, mail("newsletter"), keyed("newsletter", "ana"), keyed("reset", "ana"))
	due := record(t, db, held[0].ID).DueAt
	require.NoError(t, outbox.Pause(db, lane, outbox.PauseOptions{Note: "wrong link"}))
	enqueue(t, db, mail("reset"), keyed("reset", "ben"))
	require.Equal(t, []outbox.LaneState{{Lane: lane, Reason: "paused", Note: "wrong link"}}, must(outbox.Lanes(db))(t))
	require.Contains(t, explain(t, db, held[0].ID), "its type is paused (wrong link)")

	rec := outboxtest.NewRecorder()
	p := newProcessor(t, db, configure(rec))
	p.ProcessOnce(t.Context())
	p.ProcessOnce(t.Context())
	require.Equal(t, []string{"reset", "reset"}, kinds(rec.Deliveries()))
	for _, r := range held {
		require.Equal(t, outbox.StatusPending, record(t, db, r.ID).Status)
		require.Zero(t, record(t, db, r.ID).Attempts)
	}
	for _, s := range must(outbox.Stats(db))(t) {
		require.False(t, s.Held, "the topic is not")
		require.Equal(t, topic, s.Topic)
	}

	require.True(t, must(outbox.Resume(db, lane))(t))
	require.Equal(t, due, record(t, db, held[0].ID).DueAt)
	require.Nil(t, record(t, db, held[0].ID).DueBeforeHold)
	p.ProcessOnce(t.Context())
	require.ElementsMatch(
		t, []string{"reset", "reset", "newsletter", "newsletter", "reset"}, kinds(rec.Deliveries()),
	)
	require.False(t, must(outbox.Resume(db, lane))(t))
	lane.TenantID = "acme"
	require.ErrorIs(t, outbox.Pause(db, lane, outbox.PauseOptions{For: time.Hour}), outbox.ErrInvalid)
}

// checkPauseTypeFair does the same with fair claims.
func checkPauseTypeFair(t *testing.T, db *gorm.DB) {
	install(t, db, outbox.Plugin{Fair: true})
	require.NoError(t, outbox.Pause(db, outbox.Lane{Topic: topic, Type: "newsletter"}, outbox.PauseOptions{}))
	enqueue(t, db, mail("newsletter"), mail("reset"))
	rec := outboxtest.NewRecorder()
	p := newProcessor(t, db, configure(rec))
	p.ProcessOnce(t.Context())
	require.Equal(t, []string{"reset"}, kinds(rec.Deliveries()))
}
