package kafka

import (
	"net"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/gorm-outbox/outbox/transports/internal/receiver"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// quietSeconds is how long a failed handshake is not logged after a line or a success. If the
// client has retried at once, as for Event Hubs, it reports the success before the failures.
const quietSeconds = 10

// watcher has the client's hooks that reveal the failures which a poll does not return.
type watcher struct {
	receiver *receiver.Receiver[*kgo.Record]
	client   *kgo.Client

	quietUntil atomic.Int64 // in Unix seconds
	searched   atomic.Bool  // for the group's coordinator
}

// OnNewClient is the hook that the client calls before it connects.
func (w *watcher) OnNewClient(client *kgo.Client) { w.client = client }

// OnBrokerConnect is the hook that the client calls for each connection. The client logs a failed
// dial itself, but neither a timeout nor a reset once the address has accepted the connection.
func (w *watcher) OnBrokerConnect(b kgo.BrokerMetadata, _ time.Duration, conn net.Conn, err error) {
	now := time.Now().Unix()
	if err == nil {
		w.quietUntil.Store(now + quietSeconds)
		return
	}
	if w.client.Context().Err() != nil { // closing the client has interrupted it
		return
	}
	w.receiver.Observer().BrokerFailed()
	until := w.quietUntil.Load()
	if conn != nil && now >= until && w.quietUntil.CompareAndSwap(until, now+quietSeconds) {
		clientLogger{w.receiver.Logger}.Log(kgo.LogLevelWarn,
			"connected, but the handshake failed; check the port, TLS and SASL",
			"addr", net.JoinHostPort(b.Host, strconv.Itoa(int(b.Port))), "err", err)
	}
}

// OnBrokerE2E is the hook that the client calls for each request. Any search for the group's
// coordinator after the first means that the client has none, which a poll reports less than once a
// minute.
func (w *watcher) OnBrokerE2E(_ kgo.BrokerMetadata, key int16, _ kgo.BrokerE2E) {
	if key == kmsg.FindCoordinator.Int16() && w.searched.Swap(true) {
		w.receiver.Observer().BrokerFailed()
	}
}
