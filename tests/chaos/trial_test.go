package chaos

import (
	"context"
	"database/sql"
	"fmt"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/tests/internal/chaos"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

// triedWorker goes through the trial: it claims the most at a time, and uses Run.
const triedWorker = 1

const (
	// A claim may take a third of the lease. That is enough for chaosMaxBytes, and not for all of the
	// messages, which triedWorker would claim at once otherwise.
	linkSpeed    = 3 << 19 // bytes a second
	largeBulk    = 64 << 10
	manyMessages = 48

	// Two at a time, each for a third of the lease, they would take longer than requireAlive waits.
	silentConns = 120

	endedAtOnce = 100_000
	slowLook    = 200 * time.Millisecond // a worker avoids to look past what has ended if that takes long
	underOld    = 40                     // messages that are enqueued one by one behind it
)

// undergo begins the trial of triedWorker. The messages that it leaves have to be delivered.
func (c *chaosRun) undergo(ctx context.Context, trial chaos.Trial) {
	s := c.slots[triedWorker]
	switch trial {
	case chaos.SlowLink:
		s.proxy.Limit(linkSpeed)
		c.tell(chaos.Orders, manyMessages, largeBulk)
	case chaos.SilentPool:
		s.idle = silentConns
		s.replace()
		c.Await("all connections are open", func() bool {
			var open int
			// The server lists a connection before the worker has it. Its first query comes after all.
			err := c.DB.Raw(`SELECT count(*) FROM pg_stat_activity WHERE application_name = ?
				HAVING bool_or(query <> '')`, s.lives[len(s.lives)-1].Worker).Scan(&open).Error
			return err == nil && open >= silentConns*9/10 // a timeout closes one
		})
		s.proxy.Strand()
	case chaos.OldSnapshot:
		c.deliverUnderSnapshot(ctx, s)
	case chaos.VanishedHost:
		if !s.vanish("skip locked", rig.Patience, func() { c.tell(chaos.Orders, manyMessages, 0) }) {
			c.problem(fmt.Errorf("worker %d claims nothing", triedWorker))
		}
	}
}

// tell commits facts with their messages, which are quickly delivered, in one transaction.
func (c *chaosRun) tell(topic string, facts, bulk int) (last outbox.Receipt) {
	c.told++
	err := c.DB.Transaction(func(tx *gorm.DB) (err error) {
		for n := range facts {
			last, err = put(tx, chaos.Fact{
				ID: fmt.Sprintf("told-%d-%d", c.told, n), Topic: topic, Bulk: bulk, Plan: []chaos.Behaviour{chaos.Quick},
			})
			if err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		c.problem(err)
	}
	return last
}

// deliverUnderSnapshot has the worker deliver one message after the other, behind many that have
// ended since a transaction began. Reading past all of those for each message would be slower the
// more there are.
func (c *chaosRun) deliverUnderSnapshot(ctx context.Context, s *chaosSlot) {
	old := c.DB.Begin(&sql.TxOptions{Isolation: sql.LevelRepeatableRead})
	require.NoError(c, old.Exec("SELECT txid_current()").Error)
	defer old.Rollback()
	ended := 0
	for c.look() < slowLook {
		ended += endedAtOnce
		c.end(endedAtOnce)
	}
	before := c.entriesRead()
	for range underOld {
		id := c.tell(chaos.Orders, 1, 0).ID
		for sent := false; !sent && ctx.Err() == nil; rig.Pass(rig.Tick) {
			_ = c.DB.Raw(`SELECT sent_at IS NOT NULL FROM outbox WHERE id = ?`, id).Scan(&sent).Error
		}
	}
	s.replace() // the server counts what a session has read at its end
	read := c.entriesRead() - before
	c.Logf("%d messages behind %d that ended: %d index entries read", underOld, ended, read)
	if read > underOld/2*ended {
		c.problem(fmt.Errorf("worker %d reads all that has ended for each message", triedWorker))
	}
}

// end has so many messages end that no worker ever sees. In the order of the queue, each is on another
// page than the one before.
func (c *chaosRun) end(messages int) {
	require.NoError(c, c.DB.Transaction(func(tx *gorm.DB) error {
		err := tx.Exec(`INSERT INTO outbox (tenant_id, topic, type, recipient, payload, message_id, status, attempts,
			max_attempts, due_at, created_at, updated_at)
			SELECT '', ?, '', '', '{}', gen_random_uuid(), 'pending', 0, 8, now() - interval '1 hour' * (1 + random()), now(),
			now() FROM generate_series(1, ?)`, chaos.Orders, messages).Error
		if err != nil {
			return err
		}
		return tx.Exec(`DELETE FROM outbox WHERE created_at = now()`).Error
	}))
}

// look returns how long it takes at least to look for the oldest message that is due.
func (c *chaosRun) look() time.Duration {
	least := time.Hour
	for range 3 {
		began := time.Now()
		require.NoError(c, c.DB.Exec(`SELECT id FROM outbox WHERE topic = ? AND ordering_key IS NULL AND sent_at IS NULL
			AND dead_at IS NULL AND due_at <= now() ORDER BY due_at, id LIMIT 1`, chaos.Orders).Error)
		least = min(least, time.Since(began))
	}
	return least
}

// entriesRead returns how many entries of the outbox's indexes have been read.
func (c *chaosRun) entriesRead() (n int) {
	require.NoError(
		c, c.DB.Raw(`SELECT sum(idx_tup_read) FROM pg_stat_user_indexes WHERE relname = 'outbox'`).Scan(&n).Error,
	)
	return n
}
