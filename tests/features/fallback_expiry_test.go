package features

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/outboxtest"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

func TestALoginCodeFallsBackOnlyAfterAFailureAndBeforeItExpires(t *testing.T) {
	requirePrinted(t, "dead-letters", "FailBeforeExpiry: true")
	down := outbox.TransportFunc(func(context.Context, outbox.Delivery) (string, error) {
		return "", errors.New("unavailable")
	})
	for name, c := range map[string]struct {
		config   func(whatsApp, sms outbox.Transport) outbox.ProcessorConfig
		whatsApp outbox.TransportFunc
		texts    int
	}{
		"an outage":                          {printedLoginConfig, down, 1},
		"an outage without FailBeforeExpiry": {printedConfig, down, 0},
		"a phone that is off":                {printedLoginConfig, rig.Accept, 0},
	} {
		t.Run(name, func(t *testing.T) {
			db := rig.OpenSQLite(t, gorm.Config{})
			require.NoError(t, db.Use(outbox.Plugin{}))
			require.NoError(t, db.Transaction(func(tx *gorm.DB) error {
				return enqueueLoginCode(tx, "+12025550110", "123456")
			}))
			sms := outboxtest.NewRecorder()
			cfg := c.config(c.whatsApp, sms)

			// After the second attempt, no retry can come within the remaining 45 seconds.
			outboxtest.DrainWith(t, db, cfg)
			require.Empty(t, sms.Deliveries())
			outboxtest.Elapse(t, db, 9*time.Minute+15*time.Second)
			outboxtest.DrainWith(t, db, cfg)
			outboxtest.Elapse(t, db, time.Hour)
			outboxtest.DrainWith(t, db, cfg)

			require.Len(t, sms.Deliveries(), c.texts)
			for _, d := range sms.Deliveries() {
				require.Equal(t, "+12025550110", d.Recipient)
				require.JSONEq(t, `{"code": "123456"}`, string(d.Payload))
			}
		})
	}
}
