package kafka_test

import (
	"context"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox/policy"
	"github.com/gorm-outbox/outbox/transports/kafka"
	"github.com/gorm-outbox/outbox/transports/transporttest"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// TestARefusedBatchSparesItsOtherMessages holds the first request back, so that the client puts
// the messages that come meanwhile into one batch. The broker refuses that batch as a whole.
func TestARefusedBatchSparesItsOtherMessages(t *testing.T) {
	const senders = 20
	cluster := startCluster(t, kfake.BrokerConfigs(map[string]string{"message.max.bytes": "1500"}))
	client := connect(t, cluster.ListenAddrs()[0], kgo.MaxProduceRequestsInflightPerBroker(1))
	transport := newTransport(t, kafka.Config{Client: client})
	_, err := transport.Send(context.Background(), order)
	require.NoError(t, err, "the client is connected")

	held, release := make(chan struct{}), make(chan struct{})
	hold := sync.OnceFunc(func() { close(held) })
	cluster.ControlKey(int16(kmsg.Produce), func(kmsg.Request) (kmsg.Response, error, bool) {
		cluster.KeepControl()
		hold()
		<-release
		return nil, nil, false
	})
	results := make([]error, senders)
	var sending sync.WaitGroup
	send := func(i int) {
		d := order
		if i == senders-1 {
			d.Payload = []byte(`"` + strings.Repeat("x", 2000) + `"`)
		}
		_, results[i] = transport.Send(context.Background(), d)
	}
	sending.Go(func() { send(0) })
	<-held
	for i := 1; i < senders; i++ {
		sending.Go(func() { send(i) })
	}
	buffered := func() bool { return client.BufferedProduceRecords() == senders }
	require.Eventually(t, buffered, 10*time.Second, time.Millisecond)
	close(release)
	sending.Wait()
	for i, err := range results[:senders-1] {
		require.NoError(t, err, "message %d", i)
	}
	tooLarge := &policy.Failure{Category: policy.CategoryRejected, Code: "MESSAGE_TOO_LARGE"}
	require.Equal(t, tooLarge, results[senders-1])
}

// TestTimeIsUpBeforeTheSecondTry holds a record on its way, beside which no other can be alone. The
// time must suffice for the first try, so a busy machine gets more.
func TestTimeIsUpBeforeTheSecondTry(t *testing.T) {
	proxy := transporttest.NewProxy(t, startCluster(t).ListenAddrs()[0])
	client := connect(t, proxy.Addr(), kgo.ProducerBatchMaxBytes(1000))
	transport := newTransport(t, kafka.Config{Client: client})
	_, err := transport.Send(context.Background(), order)
	require.NoError(t, err)

	proxy.Hold()
	first, stop := context.WithCancel(context.Background())
	var sending sync.WaitGroup
	sending.Go(func() { _, _ = transport.Send(first, order) })
	onItsWay := func() bool { return client.BufferedProduceRecords() == 1 }
	require.Eventually(t, onItsWay, 10*time.Second, time.Millisecond)
	d := order
	d.Payload = []byte(`"` + strings.Repeat("x", 2000) + `"`)
	f := policy.Failure{Code: "timeout"}
	for limit := 50 * time.Millisecond; f.Code == "timeout" && limit < 10*time.Second; limit *= 2 {
		ctx, cancel := context.WithTimeout(context.Background(), limit)
		f = failed(ctx, t, transport, d)
		cancel()
	}
	require.Equal(t, policy.Failure{Category: policy.CategoryTimeout, Code: "busy"}, f)
	stop()
	sending.Wait()
}
