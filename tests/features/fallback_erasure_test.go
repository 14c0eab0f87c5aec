package features

import (
	"context"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

func TestAnErasureFindsThePrintedFallback(t *testing.T) {
	requirePrinted(t, "dead-letters", "func sendSMSInstead(")
	requirePrinted(t, "recipes", "func eraseSubject(")
	for _, engine := range rig.Engines {
		t.Run(engine.Name, func(t *testing.T) { erasesFallbacks(t, engine.Open(t, gorm.Config{})) })
	}
}

func erasesFallbacks(t *testing.T, db *gorm.DB) {
	require.NoError(t, db.Use(outbox.Plugin{
		Undelivered: map[string]func(*gorm.DB, outbox.Record) error{"whatsapp": sendSMSInstead},
	}))
	send := outbox.TransportFunc(func(_ context.Context, d outbox.Delivery) (string, error) {
		if d.Type == "rejected" {
			return "", &policy.Failure{Category: policy.CategoryNumber}
		}
		return d.Recipient, nil
	})
	p := (&rig.Rig{TB: t}).Processor(db, outbox.ProcessorConfig{
		Topics: map[string]outbox.TopicConfig{"whatsapp": {Transport: send, DeadLetter: sendSMSInstead}},
	})
	const subject = "4100000077" // as a float, it would be printed with an exponent
	for recipient, headers := range map[string]string{
		"text": `{"subject": "` + subject + `"}`, "number": `{"subject": ` + subject + `}`, "other": `{}`,
	} {
		m := outbox.Message{Topic: "whatsapp", Type: "rejected", TenantID: "acme", Recipient: recipient}
		reported := m
		reported.Type = "reported"
		rig.Enqueue(t, db, m, reported)
		rig.Exec(t, db, "UPDATE outbox SET headers = ? WHERE recipient = ?", headers, recipient)
		require.Zero(t, p.ProcessAll(t.Context()).DeadLetterErrors)
		require.NoError(t, db.Transaction(func(tx *gorm.DB) error {
			_, err := outbox.RecordReport(tx,
				outbox.DeliveryReport{ExternalID: recipient, Status: outbox.ReportFailed, At: time.Now()})
			return err
		}))
	}
	require.Equal(t, 6, rig.Scalar[int](t, db, "SELECT count(*) FROM outbox WHERE topic = 'sms'"))

	done, err := eraseSubject(db, "acme", subject)

	require.NoError(t, err)
	require.True(t, done)
	var left []string
	require.NoError(t, db.Table("outbox").Where("redacted_at IS NULL").Pluck("recipient", &left).Error)
	require.Equal(t, []string{"other", "other", "other", "other"}, left)
}
