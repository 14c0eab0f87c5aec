package nats_test

import (
	"context"
	"encoding/json"
	"testing"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/gorm-outbox/outbox/transports/nats"
	client "github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"github.com/stretchr/testify/require"
)

// TestAMessageCannotCarryAServerCommand sends the subject by which the server empties a stream.
func TestAMessageCannotCarryAServerCommand(t *testing.T) {
	js := connect(t, startServer(t).ClientURL())
	stream(t, js)
	_, err := js.Publish(context.Background(), "orders.kept", nil)
	require.NoError(t, err)

	purge := order
	purge.Topic, purge.TenantID, purge.Type = "$JS", "$JS", "API.STREAM.PURGE.ORDERS"
	purge.Payload = json.RawMessage(`{}`)
	for name, subject := range map[string]func(d outbox.Delivery) string{
		"topic and type":        nil,
		"the app's own subject": func(d outbox.Delivery) string { return d.TenantID + "." + d.Type },
	} {
		t.Run(name, func(t *testing.T) {
			transport := newTransport(t, nats.Config{JetStream: js, Subject: subject})
			_, sent := transport.Send(context.Background(), purge)

			s, err := js.Stream(context.Background(), "ORDERS")
			require.NoError(t, err)
			require.Equal(t, uint64(1), s.CachedInfo().State.Msgs, "the message has purged the stream")
			require.Equal(t, &policy.Failure{Category: policy.CategoryRejected, Code: "bad_subject", Unattempted: true}, sent)
		})
	}
}

// TestReservedSubjects uses a connection with an API prefix and an inbox prefix of its own.
func TestReservedSubjects(t *testing.T) {
	login, inbox := client.UserInfo(user, password), client.CustomInboxPrefix("replies.app")
	js := connect(t, startServer(t).ClientURL(), login, inbox)
	stream(t, js)
	js, err := jetstream.NewWithAPIPrefix(js.Conn(), "hub.js")
	require.NoError(t, err)
	topic := func(d outbox.Delivery) string { return d.Topic }
	transport := newTransport(t, nats.Config{JetStream: js, Subject: topic})
	for subject, reserved := range map[string]bool{
		"$JS.API.STREAM.DELETE.ORDERS": true, "$SYS.REQ.SERVER.PING": true, "$KV.settings.limit": true,
		"$O.files.C.1": true, "$anything": true, "$": true,
		"_INBOX.abc.1": true, "_INBOX": true, "_INBOX_app.1": true, "_R_.a.b": true, "_GR_.a.b": true,
		"hub.js.STREAM.PURGE.ORDERS": true, "hub.js": true, "replies.app.1": true,
		"orders.$JS.API": false, "orders._INBOX": false, "orders.hub.js": false,
	} {
		t.Run(subject, func(t *testing.T) {
			d := order
			d.Topic, d.ProviderKey = subject, subject
			_, err := transport.Send(context.Background(), d)
			if !reserved {
				require.NoError(t, err)
				return
			}
			require.Equal(t, &policy.Failure{Category: policy.CategoryRejected, Code: "bad_subject", Unattempted: true}, err)
		})
	}
}
