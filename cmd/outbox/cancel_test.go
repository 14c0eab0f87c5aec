package main

import (
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/stretchr/testify/require"
)

func TestCancelSparesMessagesThatWereEnqueuedEarlier(t *testing.T) {
	each(t, func(r *rig) {
		ids := r.enqueue(outbox.Message{Topic: "email", Delay: time.Hour}, outbox.Message{Topic: "email"})
		old := time.Date(2020, 1, 1, 0, 0, 0, 0, time.UTC)
		require.NoError(r, r.db.Table(r.plugin.Table).Where("id = ?", ids[0]).Update("created_at", old).Error)
		for _, wrong := range []string{"", "today"} {
			r.exits(exitUsage, "cancel", "--topic", "email", "--enqueued-from", wrong)
		}
		require.Equal(r, "1 record cancelled\n",
			r.ok("cancel", "--topic", "email", "--enqueued-from", "2020-01-02T00:00:00Z"))
		reminder, err := r.plugin.Get(r.db, ids[0], outbox.GetOptions{})
		require.NoError(r, err)
		require.Equal(r, outbox.StatusPending, reminder.Status)
	})
}
