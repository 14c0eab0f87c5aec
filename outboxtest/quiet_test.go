package outboxtest_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/outboxtest"
	"github.com/gorm-outbox/outbox/outboxtest/sqlitetest"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

// zoneAt returns a time zone in which the clocks now show the given hour.
func zoneAt(hour int) *time.Location {
	return time.FixedZone("test", (hour-time.Now().UTC().Hour())*3600)
}

// quietTopic enqueues a message for a topic with quiet hours, whose lookup returns *zone and *err.
func quietTopic(t *testing.T, zone **time.Location, err *error) (*gorm.DB, outbox.ProcessorConfig) {
	quiet, invalid := outbox.QuietHours(
		func(context.Context, outbox.Delivery) (*time.Location, error) { return *zone, *err }, "22:00", "08:00")
	require.NoError(t, invalid)
	db := sqlitetest.Open(t)
	require.NoError(t, db.Transaction(func(tx *gorm.DB) error {
		_, err := outbox.Enqueue(tx, outbox.Message{Topic: "sms", ExpiresAt: time.Now().Add(24 * time.Hour)})
		return err
	}))
	return db, outbox.ProcessorConfig{
		Topics: map[string]outbox.TopicConfig{"sms": {Transport: outboxtest.NewRecorder(), Before: quiet}},
	}
}

func TestQuietHoursAsTheGuideTestsThem(t *testing.T) {
	var zone *time.Location
	db, cfg := quietTopic(t, &zone, new(error))

	zone = zoneAt(3) // what your lookup returns
	require.Zero(t, outboxtest.DrainWith(t, db, cfg).Sent)

	outboxtest.Elapse(t, db, 6*time.Hour)
	zone = zoneAt(9)
	require.Equal(t, 1, outboxtest.DrainWith(t, db, cfg).Sent)

	sent, err := outbox.Get(db, 1, outbox.GetOptions{})
	require.NoError(t, err)
	outboxtest.Elapse(t, db, time.Hour)
	aged, err := outbox.Get(db, 1, outbox.GetOptions{})
	require.NoError(t, err)
	require.Equal(t, time.Hour, sent.ExpiresAt.Sub(*aged.ExpiresAt), "a finished record's expiry ages too")
}

func TestAnUnknownTimeZoneFailsTheAttempt(t *testing.T) {
	var zone *time.Location
	var lookup error
	db, cfg := quietTopic(t, &zone, &lookup)
	require.Equal(t, 1, outboxtest.DrainWith(t, db, cfg).Retried)
	why, err := outbox.Explain(db, 1)
	require.NoError(t, err)
	require.Contains(t, why, "unknown/no_time_zone")

	zone, lookup = zoneAt(12), errors.New("the database is down")
	outboxtest.Elapse(t, db, time.Hour)
	require.Equal(t, 1, outboxtest.DrainWith(t, db, cfg).Retried)

	lookup = nil
	outboxtest.Elapse(t, db, time.Hour)
	require.Equal(t, 1, outboxtest.DrainWith(t, db, cfg).Sent)
}
