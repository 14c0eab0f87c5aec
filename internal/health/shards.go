package health

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/internal/holders"
	"github.com/gorm-outbox/outbox/internal/store"
	"gorm.io/gorm"
)

// Each database refuses a change by a key or a header that several of its tenants have, but cannot
// see the tenants of the others. A change in several databases therefore asks all of them first.

// MayBeShared reports whether a filter names its messages only by something that is unique within a
// tenant, and has no tenant. Only such a filter needs [CheckTenants].
func MayBeShared(f outbox.Filter) bool {
	byKey := f.IdempotencyKey+f.OrderingKey != "" || f.Header != (outbox.Header{})
	return byKey && !f.All && f.IDs == nil && f.MessageID+f.TenantID == ""
}

// KeyHolders returns who has the key or the header of an operation's filter in one database, among
// the records that its action would compare. For a purge, the filter's EndedTo is the cutoff.
func KeyHolders(
	db *gorm.DB, p outbox.Plugin, o outbox.Operation, destinations bool,
) ([]store.KeyHolder, error) {
	in, err := installed(db)
	if err != nil {
		return nil, err
	}
	return in.KeyHolders(db, p, o, destinations)
}

// ErrUnchecked matches the refusal of [CheckTenants] that is due to a missing database.
var ErrUnchecked = errors.New("could not be checked")

// CheckTenants returns an [outbox.ErrInvalid] if several tenants have the key or the header of f in
// a set of databases, and an [ErrUnchecked] if one has and a database is missing. Otherwise the
// change may be made, but not in the missing databases.
//
// ask returns the [KeyHolders] of all databases that answer, and the names of the others. A
// database that has been missing once must stay so.
func CheckTenants(
	f outbox.Filter, ask func(destinations bool) (found []store.KeyHolder, missing []string),
) error {
	var missing []string
	keys := holders.Keys{Idempotency: f.IdempotencyKey, Ordering: f.OrderingKey}
	tenants, err := keys.Tenants(func(destinations bool) (found []store.KeyHolder, _ error) {
		before := len(missing)
		found, missing = ask(destinations)
		if destinations && len(missing) > before { // as for a role that may not read recipients
			return nil, ErrUnchecked
		}
		return found, nil
	})
	ofTenant := slices.ContainsFunc(tenants, func(tenant string) bool { return tenant != "" })
	switch {
	case len(tenants) > 1:
		return keys.ErrShared()
	case err != nil, ofTenant && len(missing) > 0:
		return fmt.Errorf("another tenant may have this %s in %s, which %w",
			keys.Kind(), strings.Join(missing, " and "), ErrUnchecked)
	}
	return nil
}
