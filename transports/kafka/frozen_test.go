package kafka_test

import (
	"context"
	"net"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox/transports/kafka"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
)

// Each attempt ends before the client would give up on the seed.
func TestAFrozenFirstSeedDoesNotHideTheOtherBrokers(t *testing.T) {
	frozen, err := net.Listen("tcp", "127.0.0.1:0") // the kernel accepts, and nothing responds
	require.NoError(t, err)
	defer frozen.Close()
	alive := startCluster(t).ListenAddrs()[0]
	transport := newTransport(t, kafka.Config{Client: connect(t, alive,
		kgo.SeedBrokers(frozen.Addr().String(), alive), kgo.Dialer(new(net.Dialer).DialContext),
		kgo.RequestTimeoutOverhead(500*time.Millisecond), kgo.MetadataMinAge(10*time.Millisecond),
	)})

	require.Eventually(t, func() bool {
		ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
		defer cancel()
		_, err := transport.Send(ctx, order)
		return err == nil
	}, time.Minute, time.Millisecond)
}
