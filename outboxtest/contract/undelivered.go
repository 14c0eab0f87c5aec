package contract

import (
	"errors"
	"sync"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

var undeliveredChecks = []check{
	{"commits once for a message that did not arrive", checkUndelivered},
	{"is not called for other reports or messages", checkUndeliveredSkips},
	{"is repeated with the report if it fails", checkUndeliveredFails},
	{"never follows or precedes DeadLetter", checkUndeliveredAndDeadLetter},
}

// installUndelivered installs an outbox with an Undelivered function for topic.
func installUndelivered(t *testing.T, db *gorm.DB, f func(*gorm.DB, outbox.Record) error) {
	t.Helper()
	install(t, db, outbox.Plugin{Undelivered: map[string]func(*gorm.DB, outbox.Record) error{topic: f}})
}

// reportFor returns a report about a message, whose event happened so many seconds after longAgo.
func reportFor(r outbox.Receipt, status outbox.ReportStatus, code string, second int) outbox.DeliveryReport {
	return outbox.DeliveryReport{
		Reference: outbox.Delivery{ID: r.ID, MessageID: r.MessageID}.Reference(),
		Status:    status, Code: code, At: longAgo.Add(time.Duration(second) * time.Second),
	}
}

func checkUndelivered(t *testing.T, db *gorm.DB) {
	installUndelivered(t, db, fallBack)
	sent := enqueue(t, db, mail("failed"), mail("bounced"), mail("full"))
	deliverAll(t, db)
	var handlers sync.WaitGroup
	for range 4 {
		handlers.Go(func() {
			assert.NoError(t, db.Transaction(func(tx *gorm.DB) error {
				_, err := outbox.RecordReport(tx, reportFor(sent[0], outbox.ReportFailed, "131026", 1))
				return err
			}))
		})
	}
	handlers.Wait()
	receive(t, db, reportFor(sent[0], outbox.ReportDelivered, "", 2))
	receive(t, db, reportFor(sent[0], outbox.ReportFailed, "131026", 3))
	receive(t, db, reportFor(sent[1], outbox.ReportDelivered, "", 1))
	receive(t, db, reportFor(sent[1], outbox.ReportBounced, "Permanent/General", 2))
	receive(t, db, reportFor(sent[2], outbox.ReportBounced, "Transient/MailboxFull", 1))
	sms := deliverAll(t, db, "sms")
	require.ElementsMatch(t, []string{"failed sent", "bounced sent", "full sent"}, kinds(sms))
	require.Equal(t, "ana@example.test", sms[0].Recipient)
}

func checkUndeliveredSkips(t *testing.T, db *gorm.DB) {
	installUndelivered(t, db, fallBack)
	other := mail("other topic")
	other.Topic = "letter"
	ms := enqueue(t, db, mail("arrived"), mail("redacted"), mail("cancelled"), other)
	cancel(t, db, ms[2].ID)
	deliverAll(t, db, topic, "letter")
	_, err := outbox.Redact(db, outbox.CancelOptions{Filter: outbox.Filter{Type: "redacted", Many: true}})
	require.NoError(t, err)
	for _, r := range []outbox.DeliveryReport{
		reportFor(ms[0], outbox.ReportBounced, "Transient/General", 1), // an automatic reply
		reportFor(ms[0], outbox.ReportComplained, "abuse", 2),
		reportFor(ms[0], outbox.ReportDelivered, "", 4),
		reportFor(ms[0], outbox.ReportFailed, "", 3), // outdated
		reportFor(ms[1], outbox.ReportFailed, "", 1),
		reportFor(ms[2], outbox.ReportFailed, "", 1),
		reportFor(ms[3], outbox.ReportFailed, "", 1),
	} {
		require.True(t, receive(t, db, r))
	}
	require.Len(t, records(t, db), len(ms))
}

func checkUndeliveredFails(t *testing.T, db *gorm.DB) {
	broken := true
	installUndelivered(t, db, func(tx *gorm.DB, r outbox.Record) error {
		if err := fallBack(tx, r); err != nil || !broken {
			return err
		}
		_, invalid := outbox.Enqueue(tx, outbox.Message{})
		return errors.Join(errTest, invalid)
	})
	report := reportFor(enqueue(t, db, mail("failed"))[0], outbox.ReportFailed, "", 1)
	deliverAll(t, db)
	err := db.Transaction(func(tx *gorm.DB) error {
		_, err := outbox.RecordReport(tx, report)
		return err
	})
	require.ErrorIs(t, err, errTest)
	require.NotErrorIs(t, err, outbox.ErrInvalid, "or the report would be acknowledged")
	broken = false
	receive(t, db, report)
	require.Equal(t, []string{"failed sent"}, kinds(deliverAll(t, db, "sms")))
}

// A message can die although the provider has accepted it, if the response was lost.
func checkUndeliveredAndDeadLetter(t *testing.T, db *gorm.DB) {
	installUndelivered(t, db, fallBack)
	cfg, _ := withDeadLetter(fallBack)
	p := newProcessor(t, db, cfg)
	ms := enqueue(t, db, mail("early"), mail("between"), mail("late"))
	receive(t, db, reportFor(ms[0], outbox.ReportFailed, "", 1))
	kill(t, db)
	receive(t, db, reportFor(ms[1], outbox.ReportFailed, "", 1))
	processAll(t, p)
	receive(t, db, reportFor(ms[2], outbox.ReportFailed, "", 1))
	processAll(t, p)
	var fallbacks []string
	for _, r := range records(t, db)[len(ms):] {
		fallbacks = append(fallbacks, r.Type)
	}
	require.Equal(t, []string{"early pending", "between rejected", "late rejected"}, fallbacks)

	_, err := outbox.Redrive(db, outbox.RedriveOptions{Filter: outbox.Filter{Type: "early", Many: true}})
	require.NoError(t, err)
	processAll(t, p)
	require.Len(t, records(t, db), len(ms)+4, "a message that dies again is handled again")
}
