package watermill_test

import (
	"testing"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/transports/watermill"
	"github.com/gorm-outbox/outbox/transports/wire"
	"github.com/stretchr/testify/require"
)

// published returns the metadata with which a message is published in a format.
func published(t *testing.T, f wire.Format, d outbox.Delivery) (got message.Metadata) {
	keep := publisher(func(_ string, m *message.Message) error {
		got = m.Metadata
		return nil
	})
	_, err := newTransport(t, watermill.Config{Publisher: keep, Format: f}).Send(t.Context(), d)
	require.NoError(t, err)
	return got
}

// A consumer has enqueued a message with the metadata of one that it received.
func TestAMessageDoesNotTakeItsIdentityFromItsHeaders(t *testing.T) {
	events, err := wire.CloudEvents("/shop")
	require.NoError(t, err)
	for name, c := range map[string]struct {
		received, sent wire.Format
		key            string
	}{
		"message id":   {wire.Payload, events, watermill.MetadataMessageID},
		"provider key": {wire.Payload, events, watermill.MetadataProviderKey},
		"tenant":       {wire.Payload, wire.Payload, watermill.MetadataTenant},
	} {
		t.Run(name, func(t *testing.T) {
			next := order
			next.MessageID, next.ProviderKey, next.TenantID = "next", "next", ""
			next.Headers = published(t, c.received, order)
			require.NotEqual(t, next.Headers[c.key], published(t, c.sent, next)[c.key])
		})
	}
}
