// Package holders decides which tenants have the key or the header by which a change selects its
// messages. The rule is the same for one database and for several.
package holders

import (
	"slices"

	"github.com/gorm-outbox/outbox/internal/check"
	"github.com/gorm-outbox/outbox/internal/keys/copykey"
	"github.com/gorm-outbox/outbox/internal/store"
)

// Keys are the keys of a selection. If both are empty, it selects by a header.
type Keys struct {
	Idempotency string // decides if both are set
	Ordering    string // as it was enqueued, before a Route derived others from it
}

// Kind returns the word for what the selection is by: "key" or "header".
func (k Keys) Kind() string {
	if k == (Keys{}) {
		return "header"
	}
	return "key"
}

// ErrShared returns the refusal of a selection whose key or header several tenants have.
func (k Keys) ErrShared() error {
	return check.Invalid("filter: several tenants have this %s; set TenantID, or IDs", k.Kind())
}

// Tenants returns the tenants that have enqueued a message with the key or the header. An empty one
// stands for the messages without a tenant. One message that a Route has copied to several tenants
// counts only once for a key.
//
// read is [store.Store.KeyHolders] for the selection, and is called at most twice.
func (k Keys) Tenants(read func(destinations bool) ([]store.KeyHolder, error)) ([]string, error) {
	holders, err := read(false)
	if err != nil {
		return nil, err
	}
	if tenants := tenantsOf(holders); len(tenants) < 2 || shareAStoredKey(holders) {
		return tenants, nil
	}
	// The recipients are read only now, because a narrow role may not see them.
	if holders, err = read(true); err != nil {
		return nil, err
	}
	moved := func(h store.KeyHolder) bool { return !k.enqueuedByItsTenant(h) }
	return tenantsOf(slices.DeleteFunc(holders, moved)), nil
}

func tenantsOf(holders []store.KeyHolder) (tenants []string) {
	for _, h := range holders {
		tenants = append(tenants, h.Tenant)
	}
	slices.Sort(tenants)
	return slices.Compact(tenants)
}

// shareAStoredKey reports whether two tenants have exactly the same key, which no Route gives them.
func shareAStoredKey(holders []store.KeyHolder) bool {
	tenants := map[string]string{} // by stored key
	for _, h := range holders {
		if tenant, known := tenants[h.Key]; known && tenant != h.Tenant {
			return true
		}
		tenants[h.Key] = h.Tenant
	}
	return false
}

// enqueuedByItsTenant reports whether a record has the selection's key, or the key that a Route
// gives to a copy which stays in the tenant of its message. It checks only the first copy for a
// destination, because the others come with it.
func (k Keys) enqueuedByItsTenant(h store.KeyHolder) bool {
	const first, sameTenant = "0", ""
	if key := k.Idempotency; key != "" {
		copied := copykey.ForCopy(key, h.Topic, h.Type, h.Recipient, first, sameTenant)
		return h.Key == key || h.Key == copied || h.Key == copykey.Former(key, copied)
	}
	key := k.Ordering
	return h.Key == key || h.Key == copykey.ForCopy(key, h.Recipient, first, sameTenant)
}
