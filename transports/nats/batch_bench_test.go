package nats_test

import (
	"testing"

	"github.com/google/uuid"
	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/transports/internal/benchtest"
	"github.com/gorm-outbox/outbox/transports/nats"
	client "github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"github.com/stretchr/testify/require"
)

// BenchmarkBatch compares batches of the transport with those of a program that uses only the
// client.
func BenchmarkBatch(b *testing.B) {
	const size = 1000
	ds := make([]outbox.Delivery, size)
	js := connect(b, startServer(b).ClientURL())
	stream(b, js)
	transport := newTransport(b, nats.Config{JetStream: js})
	fill := func() {
		for i := range ds {
			ds[i] = order
			ds[i].MessageID = uuid.NewString()
			ds[i].ProviderKey = ds[i].MessageID
		}
	}
	benchtest.Compare(b, func() {
		fill()
		_, err := transport.SendBatch(b.Context(), ds)
		require.NoError(b, err)
	}, func() {
		fill()
		for _, d := range ds {
			m := &client.Msg{Subject: nats.Subject(d), Data: d.Payload, Header: client.Header{}}
			m.Header.Set(jetstream.MsgIDHeader, d.ProviderKey)
			// The same message as that of the transport: the server reads and stores each header.
			m.Header.Set(nats.HeaderMessageID, d.MessageID)
			m.Header.Set(nats.HeaderType, d.Type)
			m.Header.Set(nats.HeaderTenant, d.TenantID)
			m.Header.Set("Content-Type", "application/json")
			for name, value := range d.Headers {
				m.Header.Set(name, value)
			}
			_, err := js.PublishMsgAsync(m)
			require.NoError(b, err)
		}
		<-js.PublishAsyncComplete()
	})
}
