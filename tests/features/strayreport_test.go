package features

import (
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

func TestAFailureReportForAnotherDatabaseIsLogged(t *testing.T) {
	db := rig.OpenGorm(t, rig.SQLite(t), gorm.Config{})
	require.NoError(t, db.Use(outbox.Plugin{
		Undelivered: map[string]func(*gorm.DB, outbox.Record) error{
			"email": func(*gorm.DB, outbox.Record) error { return nil },
		},
	}))
	rig.Enqueue(t, db, outbox.Message{Topic: "email"})
	rig.Exec(t, db, "UPDATE outbox SET external_id = 'here'")
	var log strings.Builder
	defer slog.SetDefault(slog.Default())
	slog.SetDefault(slog.New(slog.NewTextHandler(&log, nil)))
	warningsAfter := func(id string, status outbox.ReportStatus) int {
		require.NoError(t, db.Transaction(func(tx *gorm.DB) error {
			_, err := outbox.RecordReport(tx,
				outbox.DeliveryReport{ExternalID: id, Status: status, At: time.Now()})
			return err
		}))
		return strings.Count(log.String(), "matches no record")
	}
	require.Zero(t, warningsAfter("here", outbox.ReportFailed))
	require.Zero(t, warningsAfter("elsewhere", outbox.ReportDelivered))
	require.Equal(t, 1, warningsAfter("elsewhere", outbox.ReportFailed))
	require.Equal(t, 1, warningsAfter("elsewhere", outbox.ReportFailed))
}
