package ses_test

import (
	"log/slog"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox/outboxtest/sqlitetest"
	"github.com/gorm-outbox/outbox/transports/internal/provider/reporttest"
	"github.com/stretchr/testify/require"
)

func TestEarlyReportsCauseNoWarning(t *testing.T) {
	var log strings.Builder
	defer slog.SetDefault(slog.Default())
	slog.SetDefault(slog.New(slog.NewTextHandler(&log, nil)))
	s := startSNS(t, time.Now().Add(time.Hour))
	d := reporttest.Open(t, sqlitetest.Open(t), "not-stored-yet")
	h := s.handler(t, d)
	warningsAfter := func(reports int, age time.Duration, status int) int {
		for range reports {
			at := time.Now().Add(-age).Format(time.RFC3339)
			event := `{"eventType":"Delivery",` + mail + `,"delivery":{"timestamp":"` + at + `"}}`
			require.Equal(t, status, d.Post(h, nil, s.signed(t, notification(event))))
		}
		return strings.Count(log.String(), "no delivery report has matched")
	}
	require.Zero(t, warningsAfter(25, 0, http.StatusInternalServerError))
	require.Zero(t, warningsAfter(19, time.Hour, http.StatusOK))
	require.Equal(t, 1, warningsAfter(1, time.Hour, http.StatusOK))
}
