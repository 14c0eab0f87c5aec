package failover

import (
	"database/sql"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/tests/internal/proxy"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

// A gateway forgets the idle connections between two runs of a job. It then drops their packets,
// or answers them with a reset.
func TestAJobDeliversAfterItsConnectionsWereForgotten(t *testing.T) {
	t.Parallel()
	for name, gateway := range map[string]func(*testing.T, string) (string, func()){
		"silence": silentGateway, "reset": resettingGateway,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			eachEngine(t, func(t *testing.T, e engine) {
				t.Parallel()
				addr, forget := gateway(t, e.addr)
				app, _ := use(t, e.open(e.dsn))
				db, pool := use(t, e.through(addr))
				p := newJob(t, db)
				hold(t, pool, 4, func(conn *sql.Conn) error { return conn.PingContext(t.Context()) })
				rig.Pass(time.Second) // pgx trusts a connection that was in use more recently
				forget()
				rig.Enqueue(t, app, rig.Mail("x"))
				require.Equal(t, outbox.Summary{Claimed: 1, Sent: 1}, rig.Counts(p.ProcessAll(t.Context())))
			})
		})
	}
}

func newJob(t *testing.T, db *gorm.DB) *outbox.Processor {
	p, err := outbox.NewProcessor(db, outbox.ProcessorConfig{
		Transports: map[string]outbox.Transport{"email": &rig.Mailbox{}},
	})
	require.NoError(t, err)
	return p
}

func silentGateway(t *testing.T, target string) (addr string, forget func()) {
	network, err := proxy.New(target)
	require.NoError(t, err)
	t.Cleanup(network.Close)
	return network.Addr(), network.Strand
}

// resettingGateway closes a forgotten connection only when its client next sends something, so a
// driver cannot notice it earlier.
func resettingGateway(t *testing.T, target string) (addr string, forget func()) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	var accepting sync.WaitGroup
	t.Cleanup(func() {
		_ = listener.Close()
		accepting.Wait()
	})
	var era atomic.Int64
	accepting.Go(func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			opened := era.Load()
			go forward(client, target, func() bool { return era.Load() == opened })
		}
	})
	return listener.Addr().String(), func() { era.Add(1) }
}

// forward passes a client's requests on for as long as its connection is known.
func forward(client net.Conn, target string, known func() bool) {
	defer client.Close()
	server, err := net.Dial("tcp", target)
	if err != nil {
		return
	}
	defer server.Close()
	go func() {
		_, _ = io.Copy(client, server)
		_ = client.Close()
	}()
	request := make([]byte, 32<<10)
	for {
		n, err := client.Read(request)
		if err != nil || !known() {
			return
		}
		if _, err := server.Write(request[:n]); err != nil {
			return
		}
	}
}
