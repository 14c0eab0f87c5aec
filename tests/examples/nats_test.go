package examples

import (
	"testing"

	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/nats-io/nats-server/v2/server"
	"github.com/stretchr/testify/require"
)

func TestFirstEvent(t *testing.T) {
	r := newReader(t, "brokers.md")
	broker, err := server.NewServer(&server.Options{
		Host: "127.0.0.1", Port: server.RANDOM_PORT, JetStream: true, StoreDir: t.TempDir(),
		NoLog: true, NoSigs: true,
	})
	require.NoError(t, err)
	broker.Start()
	t.Cleanup(func() { broker.Shutdown(); broker.WaitForShutdown() })
	require.True(t, broker.ReadyForConnections(rig.Patience))
	r.move("4222", broker.Addr().String())
	r.build(".", "nats", r.block("go", "package main"))

	require.Equal(t, r.block("text", "sent: 1"), r.run("go run ."))
}
