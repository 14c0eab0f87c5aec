package contract

import (
	"context"
	"errors"
	"math"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/outboxtest/internal/table"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

// checkOperations records a pause and a purge, of which another handle sees the progress and the
// end.
func checkOperations(t *testing.T, db *gorm.DB) {
	install(t, db)
	o := outbox.Operation{Action: "pause", Actor: "ana", Note: "migration", State: outbox.OperationFinished}
	pause := must(outbox.Plugin{}.BeginOperation(db, o))(t)
	o = outbox.Operation{
		Action: "redrive", Count: 7, Rate: 2.5,
		Filter: outbox.Filter{Topic: topic, Recipient: "ana@example.com", EndedTo: longAgo},
	}
	begun := must(outbox.Plugin{}.BeginOperation(db, o))(t)
	require.Greater(t, begun.ID, pause.ID)
	running := must(outbox.Plugin{}.GetOperation(db, begun.ID))(t)
	require.Equal(t, outbox.OperationRunning, running.State)
	require.Equal(t, topic, running.Filter.Topic)
	require.Equal(t, longAgo, running.Filter.EndedTo)
	require.NotContains(t, running.Filter.Recipient, "ana")
	require.Equal(t, 2.5, running.Rate)
	require.Nil(t, running.Ended)
	ended, err := outbox.Plugin{}.RunOperation(db, begun, func(db *gorm.DB, progress func(int64)) (int64, error) {
		progress(3)
		require.Eventually(t, func() bool {
			return must(outbox.Plugin{}.GetOperation(db, begun.ID))(t).Done == 3
		}, waitLimit, 50*time.Millisecond)
		require.True(t, must(outbox.Plugin{}.StopOperation(db, begun.ID))(t))
		<-db.Statement.Context.Done()
		return 4, db.Statement.Context.Err()
	})
	require.ErrorIs(t, err, context.Canceled)
	require.Equal(t, outbox.OperationStopped, ended.State)
	require.False(t, must(outbox.Plugin{}.StopOperation(db, begun.ID))(t))
	begun = must(outbox.Plugin{}.BeginOperation(db, o))(t)
	_, err = outbox.Plugin{}.RunOperation(db, begun, func(*gorm.DB, func(int64)) (int64, error) { return 0, errTest })
	require.ErrorIs(t, err, errTest)

	all := must(outbox.Operations(db, 10))(t)
	require.Len(t, all, 3)
	require.Equal(t, outbox.OperationFailed, all[0].State)
	require.Equal(t, outbox.OperationStopped, all[1].State)
	require.EqualValues(t, 4, all[1].Done)
	require.Equal(t, "ana", all[2].Actor)
	require.Equal(t, "migration", all[2].Note)
	for _, o := range all {
		require.NotNil(t, o.Ended)
		require.False(t, o.Ended.Before(o.Began))
	}
	_, err = outbox.Plugin{}.GetOperation(db, begun.ID+1)
	require.ErrorIs(t, err, gorm.ErrRecordNotFound)
	o.Rate = 2.01
	require.Equal(t, 2.01, must(outbox.Plugin{}.GetOperation(db, must(outbox.Plugin{}.BeginOperation(db, o))(t).ID))(t).Rate)
	for _, wrong := range []outbox.Operation{
		{}, {Action: "x", Rate: math.NaN()}, {Action: "x", Filter: outbox.Filter{Type: "a\x00"}},
	} {
		_, err = outbox.Plugin{}.BeginOperation(db, wrong)
		require.ErrorIs(t, err, outbox.ErrInvalid)
	}
}

// checkLostOperation reports an operation whose process died, and keeps the table small.
func checkLostOperation(t *testing.T, db *gorm.DB) {
	install(t, db)
	o := outbox.Operation{Action: "purge"}
	first := must(outbox.Plugin{}.BeginOperation(db, o))(t)
	name := table.Locate(db, outbox.Plugin{}).Table + "_operations"
	rows := func() *gorm.DB { return table.Plain(db).Table(name) }
	require.NoError(t, rows().Where("id = ?", first.ID).UpdateColumns(map[string]any{"updated_at": longAgo}).Error)
	require.Equal(t, outbox.OperationLost, must(outbox.Plugin{}.GetOperation(db, first.ID))(t).State)
	require.NoError(t, rows().Where("id = ?", first.ID).UpdateColumns(map[string]any{"id": first.ID - 1000}).Error)
	must(outbox.Plugin{}.BeginOperation(db, o))(t)
	_, err := outbox.Plugin{}.GetOperation(db, first.ID)
	require.True(t, errors.Is(err, gorm.ErrRecordNotFound))
	require.Len(t, must(outbox.Operations(db, 1000))(t), 1)
}
