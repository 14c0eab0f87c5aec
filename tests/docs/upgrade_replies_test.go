package docs

import (
	"strings"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

// The statements of the changelog's step for the IDs of WhatsApp replies.
const (
	deleteReplyIDs = "DELETE FROM outbox_processed WHERE consumer = 'chat' AND message_id LIKE 'wamid.%'"
	findReplyKeys  = "SELECT id FROM outbox WHERE idempotency_key LIKE 'wamid.%'"
)

func TestTheUpgradeDeletesOnlyTheIDsOfReplies(t *testing.T) {
	changelog := strings.Join(strings.Fields(read(t, "../../CHANGELOG.md")), " ")
	for _, statement := range []string{deleteReplyIDs, findReplyKeys} {
		require.True(t, strings.Contains(changelog, "`"+statement+"`"), "the changelog lacks %s", statement)
	}
	const id, hashed = "wamid.HBgLMTIwMjU1NTAxMDA=", "9f86d081884c7d65"
	rig.EachEngine(t, gorm.Config{}, func(t *testing.T, db *gorm.DB) {
		left := func(query string) (values []string) {
			require.NoError(t, db.Raw(query).Scan(&values).Error)
			return values
		}
		for _, row := range [][2]string{{"chat", id}, {"chat", hashed}, {"billing", id}} {
			require.NoError(t, db.Transaction(func(tx *gorm.DB) error {
				_, err := outbox.ConsumeOnce(tx, row[0], row[1], func(*gorm.DB) error { return nil })
				return err
			}))
		}
		rig.Exec(t, db, deleteReplyIDs)
		require.Equal(t, []string{hashed}, left("SELECT message_id FROM outbox_processed WHERE consumer = 'chat'"))
		require.Equal(t, []string{id}, left("SELECT message_id FROM outbox_processed WHERE consumer = 'billing'"))

		reply := func(key string) outbox.Message {
			return outbox.Message{Topic: "email", Type: "reply", IdempotencyKey: key}
		}
		rig.Enqueue(t, db, reply(id), reply(hashed))
		require.Equal(t, 2, rig.Drain(t, db, &rig.Mailbox{}).Sent)
		rig.Enqueue(t, db, reply("wamid.waiting"))
		var ids []int64
		require.NoError(t, db.Raw(findReplyKeys).Scan(&ids).Error)
		_, err := outbox.Purge(db, outbox.PurgeOptions{
			Filter: outbox.Filter{IDs: ids}, Before: time.Now().Add(time.Minute),
		})
		require.NoError(t, err)
		require.Equal(t, []string{hashed, "wamid.waiting"}, left("SELECT idempotency_key FROM outbox ORDER BY id"))
	})
}
