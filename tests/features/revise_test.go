package features

import (
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

func TestReviseDoesNotRepeatTheFallbackOfAReport(t *testing.T) {
	for _, engine := range rig.Engines {
		t.Run(engine.Name, func(t *testing.T) {
			db := engine.Open(t, gorm.Config{})
			fallback := func(tx *gorm.DB, _ outbox.Record) error {
				_, err := outbox.Enqueue(tx, outbox.Message{Topic: "sms"})
				return err
			}
			require.NoError(t, db.Use(outbox.Plugin{
				Undelivered: map[string]func(*gorm.DB, outbox.Record) error{"email": fallback},
			}))
			fallbacks := func() int {
				p, err := outbox.NewProcessor(db, outbox.ProcessorConfig{
					Topics: map[string]outbox.TopicConfig{
						"email": {Transport: rig.ByType, DeadLetter: fallback},
					},
				})
				require.NoError(t, err)
				p.ProcessAll(t.Context())
				return len(rig.Records(t, db)) - 1
			}
			r := rig.Enqueue(t, db, rig.Mail("rejected"))[0]
			require.NoError(t, db.Transaction(func(tx *gorm.DB) error {
				_, err := outbox.RecordReport(tx, outbox.DeliveryReport{
					Reference: outbox.Delivery{ID: r.ID, MessageID: r.MessageID}.Reference(),
					Status:    outbox.ReportBounced, At: time.Now(),
				})
				return err
			}))
			require.Equal(t, 1, fallbacks())

			require.NoError(t, db.Transaction(func(tx *gorm.DB) error {
				_, err := outbox.Revise(tx, r.ID, outbox.Revision{Payload: "corrected"})
				return err
			}))
			require.Equal(t, 1, fallbacks())

			_, err := outbox.Redrive(db, outbox.RedriveOptions{Filter: outbox.Filter{All: true}})
			require.NoError(t, err)
			require.Equal(t, 2, fallbacks(), "it has died again")
		})
	}
}
