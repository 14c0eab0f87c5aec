package kafka_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/internal/handback"
	"github.com/gorm-outbox/outbox/internal/testnet"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/gorm-outbox/outbox/transports/kafka"
	"github.com/gorm-outbox/outbox/transports/transporttest"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
)

func tooLargeOrder() outbox.Delivery {
	d := order
	d.Payload = []byte(`"` + strings.Repeat("x", 2000) + `"`)
	return d
}

func TestAStopHandsBackTheSecondTriesOfABatch(t *testing.T) {
	client := connect(t, startCluster(t).ListenAddrs()[0], kgo.ProducerBatchMaxBytes(1000))
	transport := newTransport(t, kafka.Config{Client: client})
	attempt, stop := testnet.Stoppable(t)
	stop()

	results, err := transport.SendBatch(attempt(), append(slices.Repeat([]outbox.Delivery{tooLargeOrder()}, 2), order))

	require.NoError(t, err)
	require.Equal(t, policy.Permanent, policy.Classify(results[0].Err))
	require.Equal(t, handback.Failure(), results[1].Err)
	require.NoError(t, results[2].Err)
}

func TestAStopHandsBackASecondTryThatWaits(t *testing.T) {
	proxy := transporttest.NewProxy(t, startCluster(t).ListenAddrs()[0])
	client := connect(t, proxy.Addr(), kgo.ProducerBatchMaxBytes(1000))
	transport := newTransport(t, kafka.Config{Client: client})
	attempt, stop := testnet.Stoppable(t)
	_, err := transport.Send(attempt(), order)
	require.NoError(t, err)
	proxy.Hold()
	inFlight := make(chan error, 1)
	go func() {
		_, err := transport.Send(attempt(), order)
		inFlight <- err
	}()
	require.Eventually(t, func() bool { return client.BufferedProduceRecords() == 1 }, time.Minute, time.Millisecond)

	stop()
	_, err = transport.Send(attempt(), tooLargeOrder())

	require.Equal(t, handback.Failure(), err)
	proxy.Pass()
	require.NoError(t, <-inFlight)
}
