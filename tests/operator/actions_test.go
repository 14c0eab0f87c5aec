package operator

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

// action is a bulk action, with the records that it changes.
type action struct {
	name    string
	large   int    // a number of records that takes two chunks; zero: another action covers its loop
	killed  bool   // also disconnect and kill the command, which reports that alike for all actions
	state   string // assignments that put a new record into the state before the action
	changed string // counts the records that have changed; ? is the number before the action
	args    string // of the command
	call    func(db *gorm.DB, progress func(done int64)) (int64, error)
}

const (
	sent   = "status = 'sent', sent_at = '2020-01-01 00:00:00'"
	future = "'2200-01-01 00:00:00'"

	inTopic = "FROM outbox WHERE topic = 'email'"
)

var byTopic = outbox.Filter{Topic: "email", Many: true}

var actions = []action{
	{
		name: "redrive", large: 1001, args: "redrive --topic email --died-from 2019-01-01T00:00:00Z",
		state:   "status = 'failed', dead_at = '2020-01-01 00:00:00'",
		changed: "SELECT ? - count(*) " + inTopic + " AND status = 'failed'",
		call:    redrive(byTopic),
	},
	{
		name: "retry now", args: "redrive --topic email --waiting",
		state:   "attempts = 1, due_at = " + future,
		changed: "SELECT ? - count(*) " + inTopic + " AND due_at = " + future,
		call: redrive(outbox.Filter{
			Topic: "email", Statuses: []outbox.Status{outbox.StatusPending},
		}),
	},
	{
		name: "cancel", large: 1001, args: "cancel --topic email",
		changed: "SELECT ? - count(*) " + inTopic + " AND status = 'pending'",
		call:    cancelAll(byTopic),
	},
	{
		name: "cancel by key", args: "cancel --key first",
		changed: "SELECT ? - count(*) " + inTopic + " AND status = 'pending'",
		call:    cancelAll(outbox.Filter{IdempotencyKey: "first"}),
	},
	{
		name: "send again", large: 101, killed: true, args: "send-again --topic email", state: sent,
		changed: "SELECT count(*) - ? " + inTopic,
		call: func(db *gorm.DB, progress func(int64)) (int64, error) {
			return outbox.SendAgain(db, outbox.RedriveOptions{Filter: byTopic, Progress: progress})
		},
	},
	{
		name: "redact", args: "redact --topic email", state: sent,
		changed: "SELECT ? - count(*) " + inTopic + " AND redacted_at IS NULL",
		call: func(db *gorm.DB, progress func(int64)) (int64, error) {
			return outbox.Redact(db, outbox.CancelOptions{Filter: byTopic, Progress: progress})
		},
	},
	{
		name: "purge", killed: true,
		args:  "purge --topic email --before 2100-01-01T00:00:00Z --chunk 2",
		state: sent, changed: "SELECT ? - count(*) " + inTopic, call: purge(byTopic),
	},
	{
		name: "purge a recipient", args: "purge --recipient ana@example.com --chunk 2",
		state: sent, changed: "SELECT ? - count(*) " + inTopic,
		call: purge(outbox.Filter{Recipient: "ana@example.com"}),
	},
	{
		name: "purge consumed", args: "purge --consumed --older-than 1h",
		changed: "SELECT ? - count(*) FROM outbox_processed",
		call: func(db *gorm.DB, _ func(int64)) (int64, error) {
			return outbox.PurgeConsumed(db, time.Hour)
		},
	},
	{
		name: "release", args: "release --owner gone",
		state:   "status = 'processing', lease_owner = 'gone', leased_until = " + future,
		changed: "SELECT ? - count(*) " + inTopic + " AND leased_until = " + future,
		call: func(db *gorm.DB, _ func(int64)) (int64, error) {
			return outbox.ReleaseLeases(db, "gone")
		},
	},
}

func redrive(f outbox.Filter) func(*gorm.DB, func(int64)) (int64, error) {
	f.Many = true
	return func(db *gorm.DB, progress func(int64)) (int64, error) {
		return outbox.Redrive(db, outbox.RedriveOptions{Filter: f, Progress: progress})
	}
}

func cancelAll(f outbox.Filter) func(*gorm.DB, func(int64)) (int64, error) {
	f.Many = true
	return func(db *gorm.DB, progress func(int64)) (int64, error) {
		return outbox.CancelAll(db, outbox.CancelOptions{Filter: f, Progress: progress})
	}
}

func purge(f outbox.Filter) func(*gorm.DB, func(int64)) (int64, error) {
	f.Many = true
	return func(db *gorm.DB, progress func(int64)) (int64, error) {
		return outbox.Purge(db, outbox.PurgeOptions{
			Filter: f, Before: time.Now().Add(time.Hour), ChunkSize: 2, Progress: progress,
		})
	}
}

// prepare writes n records for the action, and returns a function that restores them.
func (a action) prepare(t *testing.T, db *gorm.DB, n int) (restore func()) {
	m := outbox.Message{Topic: "email", Recipient: "ana@example.com"}
	messages := slices.Repeat([]outbox.Message{m}, n)
	messages[0].IdempotencyKey = "first"
	rig.Exec(t, db, "DELETE "+inTopic)
	rig.Enqueue(t, db, messages...)
	if a.state != "" {
		rig.Exec(t, db, "UPDATE outbox SET "+a.state+" WHERE topic = 'email'")
	}
	rig.Exec(t, db, "DROP TABLE IF EXISTS fixture")
	rig.Exec(t, db, "CREATE TABLE fixture AS SELECT * "+inTopic)
	types, err := db.Migrator().ColumnTypes("fixture")
	require.NoError(t, err)
	var names []string
	for _, c := range types {
		if !strings.HasPrefix(c.Name(), "open_") { // generated on MySQL
			names = append(names, c.Name())
		}
	}
	columns := strings.Join(names, ", ")
	return func() {
		rig.Exec(t, db, "DELETE FROM outbox_operations")
		rig.Exec(t, db, "DELETE "+inTopic)
		rig.Exec(t, db, fmt.Sprintf("INSERT INTO outbox (%s) SELECT %[1]s FROM fixture", columns))
		if strings.Contains(a.changed, "outbox_processed") {
			rig.Exec(t, db, "DELETE FROM outbox_processed")
			rig.Exec(t, db, "INSERT INTO outbox_processed (consumer, message_id, processed_at) "+
				"SELECT 'billing', concat('m', id), '2020-01-01 00:00:00' FROM fixture")
		}
	}
}
