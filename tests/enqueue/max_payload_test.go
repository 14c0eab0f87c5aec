package enqueue

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
)

func TestOnlyTheErrorOfALargePayloadNamesMaxPayload(t *testing.T) {
	t.Parallel()
	tx := rig.Begin(t, rig.NewOn(t, rig.Cluster(t), outbox.Plugin{MaxPayload: 100}).DB)
	large := strings.Repeat("x", 20_000)
	for _, payload := range []any{
		large, outbox.Bytes{ContentType: "text/plain", Data: []byte(large)}, json.RawMessage("1e300"),
	} {
		_, err := outbox.Enqueue(tx, outbox.Message{Topic: rig.Orders, Payload: payload})
		require.ErrorIs(t, err, outbox.ErrInvalid)
		require.ErrorContains(t, err, "Plugin.MaxPayload")
	}
	_, err := outbox.Enqueue(tx, outbox.Message{Topic: rig.Orders, Headers: map[string]string{"note": large}})
	require.ErrorContains(t, err, "over the limit")
	require.NotContains(t, err.Error(), "MaxPayload")
}
