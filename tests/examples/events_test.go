package examples

import (
	"crypto/rand"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/gorm-outbox/outbox"
	"github.com/stretchr/testify/require"
)

// placed returns an event for the consumers, with the order's number as its message ID.
func placed(order int) outbox.Delivery {
	return outbox.Delivery{
		Topic: "orders", Type: "placed", MessageID: strconv.Itoa(order),
		ProviderKey: rand.Text(), // so that NATS passes duplicates on
		Payload:     fmt.Appendf(nil, `{"order": %d}`, order),
	}
}

// replaced applies pairs of an old and a new string to source, which must contain each old one.
func replaced(t *testing.T, source string, pairs ...string) string {
	t.Helper()
	for pair := range slices.Chunk(pairs, 2) {
		require.Contains(t, source, pair[0])
		source = strings.ReplaceAll(source, pair[0], pair[1])
	}
	return source
}
