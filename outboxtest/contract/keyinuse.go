package contract

import (
	"context"
	"testing"

	"github.com/gorm-outbox/outbox"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

var keyInUseChecks = []check{
	{"another topic's key is an error that leaves the transaction usable", checkKeyOfAnotherTopic},
	{"messages of one call must not displace each other", checkKeysOfOneCall},
	{"a model can be saved after its topic was renamed", checkKeyOfRenamedTopic},
}

func checkKeyOfAnotherTopic(t *testing.T, db *gorm.DB) {
	install(t, db)
	email := mail("paid")
	email.IdempotencyKey = "order:42:paid"
	holder := enqueue(t, db, email)[0]
	holder.New = false
	webhook := email
	webhook.Topic = "webhook"
	require.NoError(t, db.Transaction(func(tx *gorm.DB) error {
		receipt, err := outbox.Enqueue(tx, webhook)
		require.ErrorIs(t, err, outbox.ErrKeyInUse)
		require.Equal(t, holder, receipt)
		receipts, err := outbox.EnqueueAll(tx, []outbox.Message{webhook, mail("other")})
		require.ErrorIs(t, err, outbox.ErrKeyInUse)
		require.Equal(t, holder, receipts[0])
		require.True(t, receipts[1].New)
		return nil
	}))
	require.Len(t, records(t, db), 2)

	email.Type, email.Recipient = "changed", "moved@example.test"
	require.Equal(t, holder, enqueue(t, db, email)[0], "a repeat in the same topic")
	cancelSome(t, db, outbox.Filter{IDs: []int64{holder.ID}}, 1)
	require.True(t, enqueue(t, db, webhook)[0].New, "a cancelled message holds no key")
}

func checkKeysOfOneCall(t *testing.T, db *gorm.DB) {
	install(t, db)
	keyed, latest := mail("a"), mail("a")
	keyed.IdempotencyKey = "key"
	latest.OrderingKey, latest.Replace = "key", true
	to := func(m outbox.Message, topic, recipient string) []outbox.Message {
		other := m
		other.Topic, other.Recipient = topic, recipient
		return []outbox.Message{m, other}
	}
	require.NoError(t, db.Transaction(func(tx *gorm.DB) error {
		for _, ms := range [][]outbox.Message{
			to(keyed, topic, "bob@example.test"), to(keyed, "sms", keyed.Recipient),
			to(latest, topic, "bob@example.test"),
		} {
			_, err := outbox.EnqueueAll(tx, ms)
			require.ErrorIs(t, err, outbox.ErrInvalid)
			require.NotContains(t, err.Error(), "@")
		}
		return nil
	}))
	require.Empty(t, records(t, db))
	require.False(t, enqueue(t, db, to(keyed, topic, "Ana <ANA@example.test>")...)[1].New)
	require.True(t, enqueue(t, db, to(latest, "sms", "+15550100")...)[1].New)
}

// shopInvoice is a model that declares the messages that it is given.
type shopInvoice struct {
	ID       int64            `gorm:"primaryKey;autoIncrement:false"`
	Messages []outbox.Message `gorm:"-"`
}

// OutboxMessages implements outbox.Declarer.
func (i *shopInvoice) OutboxMessages(context.Context, outbox.Change) ([]outbox.Message, error) {
	return i.Messages, nil
}

func checkKeyOfRenamedTopic(t *testing.T, db *gorm.DB) {
	install(t, db)
	require.NoError(t, db.AutoMigrate(&shopInvoice{}))
	create := func(id int64, ms ...outbox.Message) error {
		return db.Transaction(func(tx *gorm.DB) error {
			return tx.Create(&shopInvoice{ID: id, Messages: ms}).Error
		})
	}
	m := mail("issued")
	m.IdempotencyKey = "invoice:1"
	renamed := m
	renamed.Topic = "mail"
	other := renamed
	other.Type = "hook"
	require.ErrorIs(t, create(1, m, renamed), outbox.ErrInvalid)
	require.NoError(t, create(1, m))
	require.NoError(t, create(2, renamed))
	require.ErrorIs(t, create(3, other), outbox.ErrKeyInUse)
	require.Len(t, records(t, db), 1)
}
