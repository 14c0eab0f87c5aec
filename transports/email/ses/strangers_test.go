package ses_test

import (
	"log/slog"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox/outboxtest/sqlitetest"
	"github.com/gorm-outbox/outbox/transports/email/ses"
	"github.com/gorm-outbox/outbox/transports/internal/provider/reporttest"
	"github.com/stretchr/testify/require"
)

func TestAWrongTopicIsLogged(t *testing.T) {
	s := startSNS(t, time.Now().Add(time.Hour))
	d := reporttest.Open(t, sqlitetest.Open(t), emailID)
	var logged strings.Builder
	h, err := ses.StatusHandler(ses.StatusConfig{
		DB: d.DB, TopicARNs: []string{topic + "-typo"}, Client: &http.Client{Transport: s},
		Logger: slog.New(slog.NewTextHandler(&logged, nil)),
	})
	require.NoError(t, err)
	for range 2 {
		require.Equal(t, http.StatusUnauthorized, d.Post(h, nil, s.signed(t, notification(delivery))))
	}
	require.Equal(t, 1, strings.Count(logged.String(), "not in TopicARNs"))
	require.NotContains(t, logged.String(), topic)
}
