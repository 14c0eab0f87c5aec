package wire_test

import (
	"context"
	"log/slog"
	"strings"
	"testing"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/transports/wire"
	"github.com/stretchr/testify/require"
)

// warnings passes a message in each format to one handler for T, and counts what it logs.
func warnings[T any](t *testing.T, formats ...wire.Format) int {
	var log strings.Builder
	defer slog.SetDefault(slog.Default())
	slog.SetDefault(slog.New(slog.NewTextHandler(&log, nil)))
	handler := outbox.Handle(func(context.Context, T, outbox.Delivery) error { return nil })
	for _, format := range formats {
		d := delivery()
		w, err := wire.Encode(format, d)
		require.NoError(t, err)
		d.Payload = w.Body
		_, err = handler.Send(t.Context(), d)
		require.NoError(t, err)
	}
	require.NotContains(t, log.String(), "é", "the payload")
	return strings.Count(log.String(), "inside an envelope")
}

func TestAHandlerThatMissesAWrappedPayloadWarns(t *testing.T) {
	type order struct{ ID, A string }
	type wrapper struct{ Payload, Data order }
	structured, err := wire.StructuredCloudEvents("/orders")
	require.NoError(t, err)
	require.Zero(t, warnings[order](t, wire.Payload))
	for _, format := range []wire.Format{wire.Envelope, wire.StandardWebhooks, structured} {
		require.Equal(t, 1, warnings[order](t, wire.Payload, format, format))
		require.Equal(t, 1, warnings[*order](t, format))
		require.Zero(t, warnings[wrapper](t, format))
		require.Zero(t, warnings[map[string]any](t, format))
		require.Zero(t, warnings[struct{}](t, format))
	}
}
