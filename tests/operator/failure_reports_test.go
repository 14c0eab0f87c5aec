package operator

import (
	"slices"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

func TestStatsCountFailureReports(t *testing.T) {
	rig.EachEngine(t, gorm.Config{}, func(t *testing.T, db *gorm.DB) {
		receipts := rig.Enqueue(t, db, slices.Repeat([]outbox.Message{rig.Mail("a")}, 5)...)
		rig.Drain(t, db, outbox.TransportFunc(rig.Accept))
		for i, status := range []outbox.ReportStatus{
			outbox.ReportFailed, outbox.ReportFailed, outbox.ReportBounced, outbox.ReportDelivered,
		} {
			d := outbox.Delivery{ID: receipts[i].ID, MessageID: receipts[i].MessageID}
			report := outbox.DeliveryReport{Reference: d.Reference(), Status: status, At: time.Now()}
			for range 2 { // providers repeat their reports
				require.NoError(t, db.Transaction(func(tx *gorm.DB) error {
					_, err := outbox.RecordReport(tx, report)
					return err
				}))
			}
		}
		stats, err := outbox.Stats(db)
		require.NoError(t, err)
		require.Equal(t, []outbox.TopicStats{
			{Topic: "email", Recent: 5, RecentSent: 5, RecentBounced: 1, RecentReportedFailed: 2},
		}, stats)
	})
}
