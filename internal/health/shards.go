package health

import (
	"slices"
	"strings"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/internal/check"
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

// CheckTenants returns an [outbox.ErrInvalid] if several tenants have the key or the header of f in
// a set of databases, or if one has and a database is missing. Otherwise the change may be made,
// but not in the missing databases.
//
// ask returns the [KeyHolders] of all databases that answer, and the names of the others.
func CheckTenants(
	f outbox.Filter, ask func(destinations bool) (found []store.KeyHolder, missing []string),
) error {
	var missing []string
	keys := holders.Keys{Idempotency: f.IdempotencyKey, Ordering: f.OrderingKey}
	tenants, err := keys.Tenants(func(destinations bool) (found []store.KeyHolder, _ error) {
		found, missing = ask(destinations)
		return found, nil
	})
	switch {
	case len(tenants) > 1:
		return keys.ErrShared()
	case len(missing) > 0 && slices.ContainsFunc(tenants, func(t string) bool { return t != "" }):
		return check.Invalid("filter: another tenant may have this %s in %s, which could not be "+
			"checked; set TenantID", keys.Kind(), strings.Join(missing, " and "))
	}
	return err
}
