package outbox

import (
	"bytes"
	"log/slog"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/glebarez/sqlite"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

// Without a retention, the log names the records that ended long ago, without those that wait for a
// person.
func TestOldRecordsAreLogged(t *testing.T) {
	db, err := gorm.Open(sqlite.Open(filepath.Join(t.TempDir(), "a.db")), &gorm.Config{})
	require.NoError(t, err)
	pool, err := db.DB()
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, pool.Close()) })
	require.NoError(t, db.Use(Plugin{}))
	require.NoError(t, db.Transaction(func(tx *gorm.DB) error {
		_, err := EnqueueAll(tx, []Message{{Topic: "a"}, {Topic: "a"}, {Topic: "a"}, {Topic: "a"}})
		return err
	}))
	in, err := Plugin{}.find(db)
	require.NoError(t, err)
	log := &bytes.Buffer{}
	c := cleaner{in: in, db: db, log: slog.New(slog.NewTextHandler(log, nil))}
	c.remind(t.Context(), Retention{})
	require.Empty(t, log.String())

	const long = "created_at = '2020-01-01 00:00:00.000', "
	for _, end := range []string{
		"status = 'sent', sent_at = created_at WHERE id = 1",
		long + "status = 'sent', sent_at = '2020-01-01 00:00:00.000' WHERE id = 2",
		long + "status = 'failed', dead_at = '2020-01-01 00:00:00.000' WHERE id = 3",
	} {
		require.NoError(t, db.Exec("UPDATE outbox SET "+end).Error)
	}
	c.remind(t.Context(), Retention{})
	require.Contains(t, log.String(), "records=1 or_more=false")

	log.Reset()
	c.remind(t.Context(), Retention{Sent: remindAfter, Topics: []string{"a"}})
	require.Empty(t, log.String())
	c.remind(t.Context(), Retention{Sent: remindAfter, Topics: []string{"b"}})
	require.Contains(t, log.String(), "no processor delivers their topics")
}

// A pass that takes longer than a turn continues where it stopped, and does not starve the markers.
func TestRetentionComesToRest(t *testing.T) { synctest.Test(t, retentionComesToRest) }

func retentionComesToRest(t *testing.T) {
	db, err := gorm.Open(sqlite.Open(filepath.Join(t.TempDir(), "a.db")), &gorm.Config{})
	require.NoError(t, err)
	pool, err := db.DB()
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, pool.Close()) })
	require.NoError(t, db.Use(Plugin{}))
	require.NoError(t, db.Transaction(func(tx *gorm.DB) error {
		_, err := EnqueueAll(tx, slices.Repeat([]Message{{Topic: "a"}}, 250))
		return err
	}))
	// Older than Dead, so each pass reads them, and younger than Sent, so they stay.
	const week = 7 * 24 * time.Hour
	now, err := Now(db)
	require.NoError(t, err)
	then := now.Add(-week - time.Hour).Format("2006-01-02 15:04:05.000+00:00")
	require.NoError(t, db.Exec("UPDATE outbox SET status = 'sent', created_at = ?, sent_at = ?", then, then).Error)
	require.NoError(t, db.Exec("UPDATE outbox SET status = 'failed', dead_at = sent_at, sent_at = NULL WHERE id = 150").Error)
	require.NoError(t, db.Exec("INSERT INTO outbox_processed VALUES ('c', 'm', ?, '')", then).Error)
	r := Retention{Sent: 4 * week, Dead: week, Consumed: week, Sink: func(*gorm.DB, []Record) error {
		<-time.After(time.Second) // of the fake clock: uses up the turn
		return nil
	}}
	c, err := Plugin{}.cleaner(db, r, nil)
	require.NoError(t, err)
	more, err := c.turn(t.Context(), r)
	require.NoError(t, err)
	require.True(t, more)
	var markers int64
	require.NoError(t, db.Table("outbox_processed").Count(&markers).Error)
	require.Zero(t, markers)

	// A turn that began again at the first record would delete this one.
	require.NoError(t, db.Exec("UPDATE outbox SET status = 'failed', dead_at = sent_at, sent_at = NULL WHERE id = 1").Error)
	for more {
		more, err = c.turn(t.Context(), r)
		require.NoError(t, err)
	}
	require.NoError(t, db.Take(&Record{}, 1).Error)
	require.Equal(t, time.Hour, r.interval(), "a serverless database can sleep")
}
