package enqueue

import (
	"testing"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

// NewRecipient corrects one address. A message id no longer implies one, because it can be shared.
func TestANewRecipientDoesNotGetTheMessagesOfOthers(t *testing.T) {
	const id = "f47ac10b-58cc-4372-8567-0e02b2c3d479"
	eachEngineWith(t, outbox.Plugin{}, func(t *testing.T, db *gorm.DB) {
		for _, name := range []string{"ana", "ben"} {
			m := rig.Mail("statement")
			m.MessageID, m.TenantID, m.Recipient, m.Payload = id, name, name+"@a.invalid", name
			rig.Enqueue(t, db, m)
		}
		require.Equal(t, 2, rig.Drain(t, db, outbox.TransportFunc(rig.Accept)).Sent)
		_, err := outbox.SendAgain(db, outbox.RedriveOptions{
			Filter: outbox.Filter{MessageID: id}, NewRecipient: "ana@b.invalid",
		})
		require.NotContains(t, pending(t, db, "payload"), `"ben"`)
		require.ErrorIs(t, err, outbox.ErrInvalid)
	})
}
