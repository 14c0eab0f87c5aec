package dashboard_test

import (
	"context"
	"errors"
	"net"
	"net/http"
	"sync"
	"testing"
	"time"

	"github.com/glebarez/sqlite"
	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/dashboard"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

// serve runs the web server, the processor and the dashboard until ctx is done.
func serve(
	ctx context.Context, l net.Listener, server *http.Server, p *outbox.Processor, h *dashboard.Handler,
) error {
	ctx, stop := context.WithCancel(ctx)
	var running sync.WaitGroup
	running.Go(func() { _ = p.Run(ctx) })
	running.Go(func() { _ = h.Run(ctx) })
	running.Go(func() {
		<-ctx.Done()
		_ = server.Shutdown(context.WithoutCancel(ctx)) // waits for requests in flight
	})
	err := server.Serve(l)
	stop()
	running.Wait()
	if errors.Is(err, http.ErrServerClosed) {
		return nil
	}
	return err
}

func TestServe(t *testing.T) {
	db, err := gorm.Open(sqlite.Open("file:/serve?vfs=memdb&_pragma=busy_timeout(5000)"), &gorm.Config{})
	require.NoError(t, err)
	require.NoError(t, db.Use(outbox.Plugin{}))
	sent := make(chan string, 1)
	p, err := outbox.NewProcessor(db, outbox.ProcessorConfig{
		PollInterval: time.Hour, Transports: map[string]outbox.Transport{"email": outbox.TransportFunc(
			func(_ context.Context, d outbox.Delivery) (string, error) { sent <- d.Type; return "", nil },
		)},
	})
	require.NoError(t, err)
	h, err := dashboard.New(db, dashboard.Options{Authorize: dashboard.ReadOnly})
	require.NoError(t, err)
	mux := http.NewServeMux()
	mux.Handle("/outbox/", h)
	mux.HandleFunc("/order", func(http.ResponseWriter, *http.Request) {
		require.NoError(t, db.Transaction(func(tx *gorm.DB) error {
			_, err := outbox.Enqueue(tx, outbox.Message{Topic: "email", Type: "receipt"})
			return err
		}))
	})
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	done := make(chan error)
	go func() { done <- serve(ctx, l, &http.Server{Handler: mux}, p, h) }()
	for _, path := range []string{"/order", "/outbox/"} {
		resp, err := http.Get("http://" + l.Addr().String() + path)
		require.NoError(t, err)
		require.NoError(t, resp.Body.Close())
		require.Equal(t, http.StatusOK, resp.StatusCode)
	}
	require.Equal(t, "receipt", <-sent)
	stop()
	require.NoError(t, <-done)
}
