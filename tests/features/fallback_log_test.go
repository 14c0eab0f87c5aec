package features

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/gorm-outbox/outbox/transports/whatsapp"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

func TestAFallbackThatARouteTurnsBackIsLogged(t *testing.T) {
	for preferred, warnings := range map[string]int{"whatsapp": 1, "sms": 0, "": 0} {
		route := func(_ *gorm.DB, m outbox.Message) ([]outbox.Message, error) {
			if m.Topic == "sms" {
				if m.Topic = preferred; preferred == "" {
					return nil, nil
				}
			}
			return []outbox.Message{m}, nil
		}
		db := rig.OpenSQLite(t, gorm.Config{})
		require.NoError(t, db.Use(outbox.Plugin{Route: route}))
		p := (&rig.Rig{TB: t}).Processor(db, outbox.ProcessorConfig{
			Topics: map[string]outbox.TopicConfig{
				"whatsapp": {Transport: refuse, DeadLetter: sendSMSInstead},
			},
		})
		rig.Enqueue(t, db, outbox.Message{Topic: "whatsapp"})
		log := defaultLog(t)
		require.Zero(t, p.ProcessAll(t.Context()).DeadLetterErrors)
		require.Equal(t, warnings, strings.Count(log.String(), "fallback is dropped"), preferred)
	}
}

func TestAReplacedMessageGetsNoFallback(t *testing.T) {
	requirePrinted(t, "dead-letters", "func sendSMSInstead(")
	db := rig.OpenSQLite(t, gorm.Config{})
	require.NoError(t, db.Use(outbox.Plugin{}))
	p := (&rig.Rig{TB: t}).Processor(db, outbox.ProcessorConfig{
		Topics: map[string]outbox.TopicConfig{
			"whatsapp": {Transport: refuse, DeadLetter: sendSMSInstead},
		},
	})
	p.ProcessAll(t.Context()) // DeadLetter gets the deaths from now on
	price := outbox.Message{Topic: "whatsapp", OrderingKey: "price", Replace: true, Payload: 100}
	rig.Enqueue(t, db, price)
	claimed, err := outbox.Claim(db, outbox.ClaimOptions{Topic: "whatsapp", Owner: "gateway"})
	require.NoError(t, err)
	price.Payload = 120
	rig.Enqueue(t, db, price)
	_, err = outbox.Fail(db, claimed[0].Token, &policy.Failure{Category: policy.CategoryNumber})
	require.NoError(t, err)

	require.Zero(t, p.ProcessAll(t.Context()).DeadLetterErrors)
	var sent []string
	require.NoError(t, db.Table("outbox").Where("topic = 'sms'").Pluck("payload", &sent).Error)
	require.Equal(t, []string{"120"}, sent)
}

func TestAFailedUndeliveredFunctionIsLogged(t *testing.T) {
	db := rig.OpenSQLite(t, gorm.Config{})
	broken := func(*gorm.DB, outbox.Record) error { return errors.New("no SMS for " + plainPhone) }
	require.NoError(t, db.Use(outbox.Plugin{
		Undelivered: map[string]func(*gorm.DB, outbox.Record) error{"whatsapp": broken},
	}))
	rig.Enqueue(t, db, outbox.Message{Topic: "whatsapp"})
	rig.Exec(t, db, "UPDATE outbox SET external_id = 'wamid'")
	const body = `{"entry":[{"changes":[{"value":{"statuses":[
		{"id":"wamid","status":"failed","timestamp":1}]}}]}]}`
	for name, c := range map[string]struct {
		cfg   whatsapp.StatusConfig
		lines int // in the default log
	}{
		"by default": {lines: 1},
		"OnError":    {cfg: whatsapp.StatusConfig{OnError: func(context.Context, error) {}}, lines: 1},
		"Logger":     {cfg: whatsapp.StatusConfig{Logger: slog.New(slog.DiscardHandler)}},
	} {
		c.cfg.DB, c.cfg.Secrets, c.cfg.Next = db, []string{webhookSecret}, whatsapp.DiscardReplies
		handler, err := whatsapp.StatusHandler(c.cfg)
		require.NoError(t, err)
		request := httptest.NewRequest("POST", "/", strings.NewReader(body))
		request.Header.Set("X-Hub-Signature-256", fmt.Sprintf("sha256=%x", sign(body)))
		log, response := defaultLog(t), httptest.NewRecorder()
		handler.ServeHTTP(response, request)
		require.Equal(t, http.StatusInternalServerError, response.Code)
		require.Equal(t, c.lines, strings.Count(log.String(), "because Undelivered failed"), name)
		require.NotContains(t, log.String(), plainPhone)
	}
}
