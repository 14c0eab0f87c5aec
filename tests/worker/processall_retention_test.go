package worker

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

const thirtyDays = 30 * 24 * time.Hour

// storeOld writes n records of a topic that were sent years ago.
func storeOld(t *testing.T, db *gorm.DB, topic string, n int) {
	t.Helper()
	rig.Enqueue(t, db, slices.Repeat([]outbox.Message{{Topic: topic, Type: "old"}}, n)...)
	rig.Exec(t, db, "UPDATE outbox SET status = 'sent', sent_at = '2020-01-01 00:00:00', "+
		"created_at = '2020-01-01 00:00:00' WHERE type = 'old'")
}

// runJob calls ProcessAll on a new processor, as a process of cron would.
func runJob(t *testing.T, db *gorm.DB, topic string, cfg outbox.ProcessorConfig) outbox.Summary {
	t.Helper()
	cfg.Transports = map[string]outbox.Transport{topic: outbox.TransportFunc(rig.Accept)}
	cfg.Logger = slog.New(slog.DiscardHandler)
	p, err := outbox.NewProcessor(db, cfg)
	require.NoError(t, err)
	s := p.ProcessAll(t.Context())
	require.NoError(t, s.Err())
	return s
}

// aMinutePasses refills the bucket that allows a turn.
func aMinutePasses(t *testing.T, db *gorm.DB) {
	t.Helper()
	rig.Exec(t, db, "UPDATE outbox_lanes SET tokens = 1000000 WHERE topic = ''")
}

func withSink(sink func(records []outbox.Record)) outbox.ProcessorConfig {
	return outbox.ProcessorConfig{Retention: outbox.Retention{
		Sent: thirtyDays,
		Sink: func(_ *gorm.DB, records []outbox.Record) error { sink(records); return nil },
	}}
}

func TestProcessAllAppliesTheRetentionToItsTopics(t *testing.T) {
	fromEnvironment := func(context.Context) (outbox.Settings, error) {
		return outbox.Settings{Retention: thirtyDays}, nil
	}
	rig.EachEngine(t, gorm.Config{}, func(t *testing.T, db *gorm.DB) {
		for _, topic := range []string{"email", "sms", "kept"} {
			storeOld(t, db, topic, 3)
		}
		rig.Enqueue(t, db, rig.Mail("new"))
		runJob(t, db, "kept", outbox.ProcessorConfig{})
		cfg := outbox.ProcessorConfig{Retention: outbox.Retention{Sent: thirtyDays}}
		require.Equal(t, 1, runJob(t, db, "email", cfg).Sent)
		runJob(t, db, "sms", outbox.ProcessorConfig{Settings: fromEnvironment}) // in the same second
		require.Equal(t, []string{"old", "old", "old", "new"}, rig.TypesOf(rig.Records(t, db)))
		require.Equal(t, "kept", rig.Records(t, db)[0].Topic)
	})
}

func TestProcessAllDoesNotWaitForAnotherJobsTurn(t *testing.T) {
	rig.EachEngine(t, gorm.Config{}, func(t *testing.T, db *gorm.DB) {
		cfg := outbox.ProcessorConfig{Retention: outbox.Retention{Sent: thirtyDays}}
		runJob(t, db, "email", cfg)
		storeOld(t, db, "email", 3)
		rig.Exec(t, db, "UPDATE outbox_lanes SET tokens = 0, refilled_at = '2200-01-01 00:00:00'") // the turn is taken
		runJob(t, db, "email", cfg)
		require.EqualValues(t, 3, rig.Count(t, db, "outbox"))
		aMinutePasses(t, db)
		runJob(t, db, "email", cfg)
		require.Zero(t, rig.Count(t, db, "outbox"))
	})
}

// The Sink is so slow that each turn deletes one chunk of 100 records.
func TestAJobDeletesInProportionToItsLoadAndDeliversBetweenTurns(t *testing.T) {
	db := rig.NewPostgres(t, gorm.Config{})
	storeOld(t, db, "email", 1000)
	old := func() int { return rig.Scalar[int](t, db, "SELECT count(*) FROM outbox WHERE type = 'old'") }
	runJob(t, db, "email", withSink(func([]outbox.Record) { rig.Pass(time.Second) }))
	require.Equal(t, 900, old(), "a backlog does not prolong an idle job")

	aMinutePasses(t, db)
	rig.Enqueue(t, db, slices.Repeat([]outbox.Message{rig.Mail("new")}, 100)...)
	var waiting []int
	s := runJob(t, db, "email", withSink(func([]outbox.Record) {
		waiting = append(waiting, rig.Scalar[int](t, db, "SELECT count(*) FROM outbox WHERE status = 'pending'"))
		rig.Enqueue(t, db, rig.Mail("meanwhile"))
		rig.Pass(time.Second)
	}))
	require.Equal(t, 700, old())
	require.Equal(t, []int{0, 0}, waiting)
	require.Equal(t, 101, s.Sent)
}

// The old markers come after more young ones than a turn can read, because each chunk is slow.
func TestJobsInNewProcessesReachTheEndOfTheInbox(t *testing.T) {
	db := rig.NewPostgres(t, gorm.Config{})
	rig.Exec(t, db, `INSERT INTO outbox_processed (consumer, message_id, tenant_id, processed_at)
		SELECT 'stock', lpad(n::text, 5, '0'), '', CASE WHEN n > 3000 THEN '2020-01-01' ELSE now() END
		FROM generate_series(1, 3500) AS n`)
	rig.Exec(t, db, "CREATE FUNCTION slow() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN PERFORM pg_sleep(0.55); RETURN NULL; END'")
	rig.Exec(t, db, "CREATE TRIGGER slow BEFORE DELETE ON outbox_processed FOR EACH STATEMENT EXECUTE FUNCTION slow()")
	cfg := outbox.ProcessorConfig{Retention: outbox.Retention{Consumed: thirtyDays}}
	runJob(t, db, "email", cfg)
	require.EqualValues(t, 3500, rig.Count(t, db, "outbox_processed"))
	aMinutePasses(t, db)
	runJob(t, db, "email", cfg)
	require.EqualValues(t, 3000, rig.Count(t, db, "outbox_processed"))
}

func TestAJobContinuesInTheInboxAndThenStartsOver(t *testing.T) {
	rig.EachEngine(t, gorm.Config{}, func(t *testing.T, db *gorm.DB) {
		cfg := outbox.ProcessorConfig{Retention: outbox.Retention{Consumed: thirtyDays}}
		runJob(t, db, "email", cfg)
		for n := range 4 {
			rig.Exec(t, db, "INSERT INTO outbox_processed (consumer, message_id, tenant_id, processed_at) "+
				"VALUES ('stock', ?, '', '2020-01-01 00:00:00')", fmt.Sprint(n))
		}
		rig.Exec(t, db, "UPDATE outbox_lanes SET note = 'stock', fence = '1'") // as an unfinished turn leaves it
		for _, left := range []int64{2, 0} {
			runJob(t, db, "email", cfg)
			require.Equal(t, left, rig.Count(t, db, "outbox_processed"))
		}
		lanes, err := outbox.Lanes(db)
		require.NoError(t, err)
		require.Empty(t, lanes)
	})
}

func TestAnAgeWithoutItsUnitIsRefused(t *testing.T) {
	errorOf := func(_ any, err error) error { return err }
	rig.EachEngine(t, gorm.Config{}, func(t *testing.T, db *gorm.DB) {
		storeOld(t, db, "email", 1)
		refusals := []error{
			errorOf(outbox.Purge(db, outbox.PurgeOptions{OlderThan: 30, Filter: outbox.Filter{All: true}})),
			errorOf(outbox.PurgeConsumed(db, 30)),
		}
		for _, r := range []outbox.Retention{{Sent: 30}, {Dead: 30}, {Consumed: 999 * time.Millisecond}} {
			refusals = append(refusals,
				errorOf(outbox.NewProcessor(db, outbox.ProcessorConfig{Transports: rig.Only(rig.Accept), Retention: r})),
				errorOf(outbox.ApplyRetention(t.Context(), db, r)))
		}
		for _, err := range refusals {
			require.ErrorIs(t, err, outbox.ErrInvalid)
			require.ErrorContains(t, err, "30 * 24 * time.Hour")
		}
		runJob(t, db, "email", outbox.ProcessorConfig{
			Settings: func(context.Context) (outbox.Settings, error) { return outbox.Settings{Retention: 30}, nil },
		})
		require.EqualValues(t, 1, rig.Count(t, db, "outbox"))
		_, err := outbox.ApplyRetention(t.Context(), db, outbox.Retention{Sent: time.Second})
		require.NoError(t, err)
		require.Zero(t, rig.Count(t, db, "outbox"))
	})
}
