package health

import (
	"testing"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/internal/store"
	"github.com/stretchr/testify/require"
)

// Only their recipients show whether these are the routed copies of one message.
func TestTwoTenantsAreRefusedIfTheirRecipientsCannotBeRead(t *testing.T) {
	ask := func(destinations bool) (found []store.KeyHolder, missing []string) {
		if destinations {
			return nil, []string{"EU", "US"}
		}
		return []store.KeyHolder{{Tenant: "acme", Key: "k"}, {Tenant: "audit", Key: "k#1"}}, nil
	}
	err := CheckTenants(outbox.Filter{OrderingKey: "k"}, ask)
	require.ErrorIs(t, err, ErrUnchecked)
	require.ErrorContains(t, err, "this key in EU and US")
}
