package nats_test

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/internal/testnet"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/gorm-outbox/outbox/transports/nats"
	"github.com/gorm-outbox/outbox/transports/transporttest"
	client "github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"github.com/stretchr/testify/require"
)

// failed sends and gives the failure, which must be transient.
func failed(ctx context.Context, t *testing.T, transport *nats.Transport) policy.Failure {
	t.Helper()
	_, err := transport.Send(ctx, order)
	f, ok := policy.AsFailure(err)
	require.True(t, ok, "%v", err)
	require.Equal(t, policy.Transient, policy.Classify(err))
	return f
}

func TestNoStreamIsTheOperatorsFault(t *testing.T) {
	js := connect(t, startServer(t).ClientURL())
	f := failed(context.Background(), t, newTransport(t, nats.Config{JetStream: js}))
	require.Equal(t, policy.Failure{Category: policy.CategoryNetwork, Code: "no_stream", RetryAfter: time.Minute}, f)
}

func TestWithoutAStreamASubscriberGetsEveryAttempt(t *testing.T) {
	js := connect(t, startServer(t).ClientURL())
	transport := newTransport(t, nats.Config{JetStream: js})
	for range 2 {
		ctx, expire := testnet.Expiring(t)
		_, err := js.Conn().Subscribe("orders.>", func(*client.Msg) { expire() })
		require.NoError(t, err)
		f := failed(ctx, t, transport) // returns only after the subscriber has its copy
		require.Equal(t, policy.CategoryTimeout, f.Category)
		require.Equal(t, "timeout", f.Code)
	}
}

func TestMissingPermissionIsFound(t *testing.T) {
	s := startServer(t)
	stream(t, connect(t, s.ClientURL()))
	js := connect(t, s.ClientURL(), client.UserInfo("limited", password))
	ctx, expire := testnet.Expiring(t)
	js.Conn().SetErrorHandler(func(*client.Conn, *client.Subscription, error) { expire() })
	f := failed(ctx, t, newTransport(t, nats.Config{JetStream: js}))
	require.Equal(t, policy.CategoryCredentials, f.Category)
	require.Equal(t, "permission_violation", f.Code)
	require.Equal(t, time.Minute, f.RetryAfter)
}

// eventually waits for the connection to be in a state.
func eventually(t *testing.T, conn *client.Conn, state client.Status) {
	t.Helper()
	require.Eventually(t, func() bool { return conn.Status() == state }, 10*time.Second, 5*time.Millisecond)
}

func TestOutage(t *testing.T) {
	s := startServer(t)
	admin := connect(t, s.ClientURL())
	stream(t, admin)
	proxy := transporttest.NewProxy(t, s.Addr().String())
	js := connect(t, "nats://"+proxy.Addr())
	transport := newTransport(t, nats.Config{JetStream: js})

	proxy.Refuse()
	eventually(t, js.Conn(), client.RECONNECTING)
	f := failed(context.Background(), t, transport)
	require.Equal(t, policy.Failure{Category: policy.CategoryNetwork, Code: "disconnected"}, f)

	proxy.Pass()
	eventually(t, js.Conn(), client.CONNECTED)
	id, err := transport.Send(context.Background(), order)
	require.NoError(t, err)
	require.Equal(t, "ORDERS:1", id, "nothing was left over from the outage")

	js.Conn().Close()
	f = failed(context.Background(), t, transport)
	require.Equal(t, policy.Failure{Category: policy.CategoryNetwork, Code: "closed", RetryAfter: time.Minute}, f)
}

// refuseLogins connects and then makes the server refuse the user, until correct is called.
func refuseLogins(t *testing.T, options ...client.Option) (js jetstream.JetStream, correct func()) {
	t.Helper()
	s := startServer(t)
	stream(t, connect(t, s.ClientURL()))
	var wrong atomic.Bool
	var refusals atomic.Int32
	js = connect(t, s.ClientURL(), append(options, client.UserInfoHandler(func() (string, string) {
		if wrong.Load() {
			refusals.Add(1)
			return "somebody else", password
		}
		return user, password
	}))...)
	wrong.Store(true)
	require.NoError(t, js.Conn().ForceReconnect())
	refused := func() bool { return js.Conn().IsClosed() || refusals.Load() > 3 }
	require.Eventually(t, refused, 10*time.Second, time.Millisecond)
	return js, func() { wrong.Store(false) }
}

func TestDeliveryResumesAfterRefusedLogins(t *testing.T) {
	js, correct := refuseLogins(t, client.IgnoreAuthErrorAbort())
	transport := newTransport(t, nats.Config{JetStream: js})
	want := policy.Failure{
		Category: policy.CategoryCredentials, Code: "authorization", Class: policy.Transient,
		RetryAfter: time.Minute,
	}
	reported := func() bool { return failed(t.Context(), t, transport) == want }
	require.Eventually(t, reported, 10*time.Second, time.Millisecond)

	correct()
	eventually(t, js.Conn(), client.CONNECTED)
	_, err := transport.Send(t.Context(), order)
	require.NoError(t, err)
}

func TestAClientThatGaveUpIsReportedAsClosed(t *testing.T) {
	js, _ := refuseLogins(t)
	transport := newTransport(t, nats.Config{JetStream: js})
	want := policy.Failure{Category: policy.CategoryNetwork, Code: "closed", RetryAfter: time.Minute}
	require.Equal(t, want, failed(t.Context(), t, transport))
	_, err := transport.SendBatch(t.Context(), []outbox.Delivery{order})
	require.Equal(t, &want, err)
}

func TestALongSubjectDoesNotCloseTheConnection(t *testing.T) {
	js := connect(t, startServer(t).ClientURL())
	stream(t, js)
	send := func(length int) error {
		subject := func(outbox.Delivery) string { return "orders." + strings.Repeat("x", length-7) }
		_, err := newTransport(t, nats.Config{JetStream: js, Subject: subject}).Send(t.Context(), order)
		return err
	}
	for _, length := range []int{5000, 3801} {
		want := &policy.Failure{Category: policy.CategoryRejected, Code: "bad_subject", Unattempted: true}
		require.Equal(t, want, send(length))
	}
	require.NoError(t, send(3800))
}
