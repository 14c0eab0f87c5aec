package features

import (
	"fmt"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/gorm-outbox/outbox/transports/whatsapp"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

func TestAFallbackToAnUnlistedTopicIsLoggedAsSuch(t *testing.T) {
	fallBack := func(tx *gorm.DB, r outbox.Record) error {
		err := sendSMS(tx, r)
		assert.ErrorIs(t, err, outbox.ErrInvalid)
		assert.Empty(t, policy.FailureOf(err).Code, "which a transport's error would store")
		return fmt.Errorf("no SMS for %s: %w", plainPhone, err)
	}
	db := rig.OpenSQLite(t, gorm.Config{})
	require.NoError(t, db.Use(outbox.Plugin{
		Topics: []string{"whatsapp"}, Undelivered: map[string]deadLetter{"whatsapp": fallBack},
	}))
	logged := defaultLog(t)
	p, err := outbox.NewProcessor(db, outbox.ProcessorConfig{
		Topics: map[string]outbox.TopicConfig{"whatsapp": {Transport: refuse, DeadLetter: fallBack}},
	})
	require.NoError(t, err)
	rig.Enqueue(t, db, outbox.Message{Topic: "whatsapp"})
	p.ProcessAll(t.Context())
	require.Regexp(t, "dead-letter handler failed.* error=topic_not_in_plugin_topics", logged)

	rig.Exec(t, db, "UPDATE outbox SET external_id = 'wamid'")
	handler, err := whatsapp.StatusHandler(whatsapp.StatusConfig{
		DB: db, Secrets: []string{webhookSecret}, Next: whatsapp.DiscardReplies,
	})
	require.NoError(t, err)
	const body = `{"entry":[{"changes":[{"value":{"statuses":[
		{"id":"wamid","status":"failed","timestamp":1}]}}]}]}`
	request := httptest.NewRequest("POST", "/", strings.NewReader(body))
	request.Header.Set("X-Hub-Signature-256", fmt.Sprintf("sha256=%x", sign(body)))
	handler.ServeHTTP(httptest.NewRecorder(), request)
	require.Regexp(t, "Undelivered failed.* error=topic_not_in_plugin_topics sent_again=true", logged)
	require.NotContains(t, logged.String(), plainPhone)
}
