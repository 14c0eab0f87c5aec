package telemetry

import (
	"bytes"
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/oteloutbox"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

const unknownTypes = "outbox.type.unknown"

func TestAProcessorLeavesANewTypeToANewerOne(t *testing.T) {
	handlerOf := func(kind string) outbox.Handler {
		return outbox.Define[any](rig.Orders, kind).Handle(func(context.Context, any, outbox.Delivery) error { return nil })
	}
	for _, atMostOnce := range []bool{false, true} {
		tel := newTelemetry(t, oteloutbox.Options{})
		db, log := tel.install(t), &bytes.Buffer{}
		last := order("returned")
		last.MaxAttempts = 1
		rig.Enqueue(t, db, order("returned"), order("returned"), last)
		cfg := outbox.TopicConfig{Breaker: policy.Breaker{Failures: 1}, AtMostOnce: atMostOnce}

		old := processor(t, db, log, handlerOf("placed"), cfg).ProcessAll(t.Context())
		require.Equal(t, outbox.Summary{Claimed: 3, Retried: 2, Failed: 1}, rig.Counts(old), "no breaker opens")
		require.Regexp(t, `"type":"returned".*"remedy":"deploy a handler for the type`, log.String())
		require.EqualValues(t, 1, total(tel.collect(t)[unknownTypes], "outbox.message.type", "returned"))

		_, err := outbox.Redrive(db, outbox.RedriveOptions{ // skips the backoff
			Filter: outbox.Filter{Topic: rig.Orders, Statuses: []outbox.Status{outbox.StatusPending}, Many: true},
		})
		require.NoError(t, err)
		require.Equal(t, 2, processor(t, db, log, handlerOf("returned"), cfg).ProcessAll(t.Context()).Sent)
	}
}

func TestUnknownTypesAreLimitedAndForgotten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tel := newTelemetry(t, oteloutbox.Options{})
		for i := range 150 {
			d := outbox.Delivery{Topic: rig.Orders, Type: fmt.Sprint(i)}
			_, end := tel.Attempt(t.Context(), outbox.DefaultTable, d)
			end(outbox.Attempt{
				Delivery: d, Status: outbox.StatusPending, Category: policy.CategoryPayload, Code: "unknown_type",
			})
		}
		require.Len(t, tel.collect(t)[unknownTypes], 100)
		time.Sleep(16 * time.Minute)
		require.Empty(t, tel.collect(t)[unknownTypes])
	})
}

func TestTheBacklogNamesItsDatabase(t *testing.T) {
	rig.EachEngine(t, gorm.Config{}, func(t *testing.T, db *gorm.DB) {
		tel := newTelemetry(t, oteloutbox.Options{})
		rig.Enqueue(t, db, order("placed"))
		db = rig.OpenGorm(t, db.Dialector, gorm.Config{})
		require.NoError(t, db.Use(outbox.Plugin{Instrument: tel.Telemetry}))
		require.NoError(t, tel.Backlog(db))
		metrics := tel.collect(t)
		name := metrics["outbox.backlog.up"][0].attrs["db.namespace"]
		require.Equal(t, name, metrics["outbox.messages"][0].attrs["db.namespace"])
		if db.Name() == "sqlite" {
			require.Regexp(t, `^\w+\.\w+$`, name, "the file")
		} else {
			query := map[string]string{"postgres": "SELECT current_database()", "mysql": "SELECT database()"}
			require.Equal(t, rig.Scalar[string](t, db, query[db.Name()]), name)
		}
	})
}

// Without the name, its series would be an outbox of its own, for which OutboxBlind would fire.
func TestAProcessThatCannotReadTheBacklogStillNamesItsDatabase(t *testing.T) {
	rig.EachEngine(t, gorm.Config{}, func(t *testing.T, db *gorm.DB) {
		tel := newTelemetry(t, oteloutbox.Options{})
		db = rig.OpenGorm(t, db.Dialector, gorm.Config{})
		require.NoError(t, db.Use(outbox.Plugin{Instrument: tel.Telemetry}))
		require.NoError(t, tel.Backlog(db))
		rig.Exec(t, db, "ALTER TABLE outbox RENAME TO unreadable")
		metrics := tel.collect(t)
		require.Empty(t, metrics["outbox.messages"])
		require.NotEmpty(t, metrics["outbox.backlog.up"][0].attrs["db.namespace"])
	})
}
