package upgrade

import (
	"fmt"
	"testing"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

// useNewFeatures has both releases deliver messages with a MessageID, a Route and Replace. Each has
// a copy that fails in the earlier worker, and must reach the DeadLetter function of this release.
func useNewFeatures(t *testing.T, program, engine string) {
	d := emptyDatabase(t, engine)
	db, dsn := d.DB, d.dsn
	journal := rig.NewJournal(t)
	stopEarlier := startEarlier(t, program, db.Name(), dsn, journal.Path(), "failing")
	route := outbox.RouteByType(map[string][]string{"price": {rig.Orders, "failing"}})
	require.NoError(t, db.Use(outbox.Plugin{Route: route}))
	r := &rig.Rig{TB: t, DB: db}
	handler := r.Processor(db, outbox.ProcessorConfig{Topics: map[string]outbox.TopicConfig{
		"failing": {Transport: outbox.TransportFunc(rig.Accept), DeadLetter: noteDeath},
	}})

	var latest []outbox.Receipt
	deliver := func() (by string) {
		m := outbox.Message{
			Type: "price", OrderingKey: fmt.Sprint(len(latest)), Replace: true, MaxAttempts: 1,
		}
		ms := []outbox.Message{m, m, m} // the first has no key, and is cancelled
		for i := 1; i < len(ms); i++ {
			ms[i].MessageID = fmt.Sprintf("8a59f4f5-d4a5-4f9f-835%d-%012d", i, len(latest))
		}
		latest = append(latest, rig.Enqueue(t, db, ms...)[2])
		r.Await("both copies have ended", func() bool {
			return r.Count("type = 'price' AND status IN ('pending', 'processing')") == 0
		})
		events := journal.Events(t)
		return events[len(events)-1].Who
	}
	require.Equal(t, "earlier", deliver())
	stop := r.Start(r.Processor(db, outbox.ProcessorConfig{
		Transports: rig.Only(journal.Transport("today", providerKey).Send),
	}))
	r.Await("this release delivers too", func() bool { return deliver() == "today" })
	stop()
	stopEarlier()
	journal.RequireOnceEach(t, latest)
	require.Equal(t, len(latest), r.Count("type = 'price' AND status = 'sent'"))

	require.Zero(t, handler.ProcessAll(t.Context()).Errors)
	var want, got []string
	for _, receipt := range latest {
		want = append(want, receipt.MessageID)
	}
	require.NoError(t, db.Table("outbox").Where("topic = 'dead'").Pluck("type", &got).Error)
	require.ElementsMatch(t, want, got)
}

func noteDeath(tx *gorm.DB, r outbox.Record) error {
	_, err := outbox.Enqueue(tx, outbox.Message{Topic: "dead", Type: r.MessageID})
	return err
}
