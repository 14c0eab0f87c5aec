package contract

import (
	"context"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/outboxtest"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

// many are the calls that change many records in chunks.
var many = map[string]func(db *gorm.DB, f outbox.Filter, dryRun bool, progress func(int64)) (int64, error){
	"redrive": func(db *gorm.DB, f outbox.Filter, dryRun bool, progress func(int64)) (int64, error) {
		f.Many = true
		return outbox.Redrive(db, outbox.RedriveOptions{Filter: f, DryRun: dryRun, Progress: progress})
	},
	"cancel": func(db *gorm.DB, f outbox.Filter, dryRun bool, progress func(int64)) (int64, error) {
		f.Many = true
		return outbox.CancelAll(db, outbox.CancelOptions{Filter: f, DryRun: dryRun, Progress: progress})
	},
	"purge": func(db *gorm.DB, f outbox.Filter, dryRun bool, progress func(int64)) (int64, error) {
		return outbox.Purge(db, outbox.PurgeOptions{
			Before: longAgo.Add(time.Hour), Filter: f, DryRun: dryRun, Progress: progress,
		})
	},
}

// checkManyStop stops each call in the middle. What it reports is what it has done, and the next
// call does the rest.
func checkManyStop(t *testing.T, db *gorm.DB) {
	install(t, db)
	const all = 1500
	for _, name := range []string{"purge", "redrive", "cancel"} { // a purge expects the oldest records first
		call := many[name]
		messages := make([]outbox.Message, all)
		for i := range messages {
			messages[i].Topic = name
		}
		created := ids(enqueue(t, db, messages...))
		status := outbox.StatusPending
		if name != "cancel" {
			status = outbox.StatusFailed
			change(t, db, ended(status, longAgo), created...)
		}
		f := outbox.Filter{Topic: name}
		require.EqualValues(t, all, must(call(db, f, true, nil))(t))

		ctx, cancel := context.WithCancel(context.Background())
		var reported []int64
		n, err := call(db.WithContext(ctx), f, false, func(done int64) {
			reported = append(reported, done)
			if done >= 1000 {
				cancel()
			}
		})
		require.ErrorIs(t, err, context.Canceled, name)
		require.EqualValues(t, 1000, n, name)
		require.Equal(t, n, reported[len(reported)-1], name)
		left := 0
		for _, r := range records(t, db) {
			if r.Topic == name && r.Status == status {
				left++
			}
		}
		require.Equal(t, all-1000, left, name)
		require.EqualValues(t, left, must(call(db, f, true, nil))(t), name)
		require.EqualValues(t, left, must(call(db, outbox.Filter{IDs: created}, false, nil))(t), name)
		require.Zero(t, must(call(db, f, true, nil))(t), name)
	}
}

func must[T any](v T, err error) func(t *testing.T) T {
	return func(t *testing.T) T {
		t.Helper()
		require.NoError(t, err)
		return v
	}
}

// checkPurgeByFilter purges by the filters that do not read the whole table.
func checkPurgeByFilter(t *testing.T, db *gorm.DB) {
	install(t, db)
	all := endings(t, db, longAgo)
	key := mail("key")
	key.IdempotencyKey = "k"
	keyed := enqueue(t, db, key)[0].ID
	change(t, db, ended(outbox.StatusSent, longAgo), keyed)
	late := enqueue(t, db, mail("later"))[0].ID
	change(t, db, ended(outbox.StatusFailed, longAgo.AddDate(1, 0, 0)), late)
	change(t, db, values{"last_error_category": "network"}, all[outbox.StatusFailed], late)
	for _, tt := range []struct {
		filter outbox.Filter
		gone   int64
	}{
		{outbox.Filter{IDs: []int64{all[outbox.StatusSent], all[outbox.StatusPending], late}}, 1},
		{outbox.Filter{IdempotencyKey: "k"}, 1},
		{outbox.Filter{Statuses: []outbox.Status{outbox.StatusFailed}, Category: "network"}, 1},
		{outbox.Filter{Type: string(outbox.StatusExpired)}, 1},
		{outbox.Filter{All: true}, 2},
	} {
		o := outbox.PurgeOptions{Before: longAgo.Add(time.Second), Filter: tt.filter, ChunkSize: 1, DryRun: true}
		for _, o.DryRun = range []bool{true, false} {
			require.Equal(t, tt.gone, must(outbox.Purge(db, o))(t), "%+v", tt.filter)
		}
	}
	require.Equal(t, []int64{all[outbox.StatusPending], all[outbox.StatusProcessing], late}, left(t, db))
}

// checkRedriveRate redrives records at a rate. Those that died first become due first.
func checkRedriveRate(t *testing.T, db *gorm.DB) {
	install(t, db)
	created := ids(enqueue(t, db, mails(3)...))
	for _, f := range []outbox.Filter{{All: true}, {IDs: created}} {
		for i, id := range created { // the last one died first
			change(t, db, ended(outbox.StatusFailed, longAgo.Add(-time.Duration(i)*time.Hour)), id)
		}
		_, err := outbox.Redrive(db, outbox.RedriveOptions{Filter: f, Rate: 0.1})
		require.NoError(t, err)
		first := record(t, db, created[2]).DueAt
		for i, id := range created {
			require.WithinDuration(
				t, first.Add(time.Duration(2-i)*10*time.Second), record(t, db, id).DueAt, 2*time.Millisecond,
			)
		}
	}
}

func checkCancelInParts(t *testing.T, db *gorm.DB) {
	install(t, db)
	ids := ids(enqueue(t, db, mails(5)...))
	enqueue(t, db, outbox.Message{Topic: "sms"})
	change(t, db, values{"due_at": longAgo.Add(time.Millisecond)}, ids[4])
	cancel := func(f outbox.Filter) (n int64) {
		f.Many = true
		require.NoError(t, db.Transaction(func(tx *gorm.DB) (err error) {
			n, err = outbox.Cancel(tx, f)
			return err
		}))
		return n
	}
	for _, want := range [][]int64{{ids[4], ids[0]}, {ids[1], ids[2]}, {ids[3]}, {}} {
		require.EqualValues(t, len(want), cancel(outbox.Filter{Topic: topic, Limit: 2}))
		for _, id := range want {
			require.Equal(t, outbox.StatusCancelled, record(t, db, id).Status, "earliest due first")
		}
	}
	require.Equal(t, outbox.StatusPending, outboxtest.RequireEnqueued(t, db, outboxtest.Match{Topic: "sms"}).Status)
}
