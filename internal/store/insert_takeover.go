package store

import (
	"fmt"
	"time"

	"github.com/gorm-outbox/outbox/policy"
	"gorm.io/gorm"
)

// A lapsed record is cancelled or expired. Its message will never be sent, and nothing can revive
// it. The record keeps its idempotency key until another message needs the key.

// lapsed reports whether the record that holds the key has lapsed.
func (i *Inserted) lapsed() bool {
	return i.Status == policy.StatusCancelled || i.Status == policy.StatusExpired
}

// KeyHeld reports whether a record that has not lapsed holds a tenant's idempotency key.
func (s *Store) KeyHeld(tx *gorm.DB, tenant, key string) (bool, error) {
	n, err := s.countAtMost(tx, []condition{
		s.ofTenant(tenant),
		{"idempotency_key = ? AND status NOT IN ('cancelled', 'expired')", []any{key}},
	}, 0)
	return n > 0, err
}

// takeOver inserts a row whose key belongs to a lapsed record. The record loses the key in the same
// transaction, so a rollback restores it. Another transaction that needs the key waits for this
// one, and then finds the new record.
func (s *Store) takeOver(tx direct, r Row, inserted []Inserted) error {
	for range insertTries {
		holder := inserted[r.N].ID
		released, err := s.releaseKey(tx, holder, r.Tenant)
		if err != nil {
			return err
		}
		inserted[r.N] = Inserted{}
		if released {
			heir := r
			heir.id = 0
			heir.now = time.Time{}
			heir.replaces = holder
			_, err = s.engine.insert(s, tx, []Row{heir}, inserted)
		} else { // another transaction took the key over, or the record was deleted
			r.raced = true
			err = s.insert(tx, []Row{r}, inserted)
		}
		if err != nil || inserted[r.N].ID != 0 && !inserted[r.N].lapsed() {
			return err
		}
	}
	return fmt.Errorf(
		"could not take over the idempotency key of a cancelled or expired message in %d tries; "+
			"run the transaction again", insertTries,
	)
}

// releaseKey removes the key from a lapsed record, and reports whether the record still had it.
func (s *Store) releaseKey(tx direct, id int64, tenant string) (released bool, err error) {
	changed, err := tx.exec(clearKey.text(s), id, tenant)
	return changed > 0, err
}

// clearKey removes the idempotency key from a record that is cancelled or expired, and returns no
// rows. Its parameters are the record's ID and its tenant.
var clearKey = define[positional]("clearKey", texts{
	postgres: clearKeyWhere(`id = $1 AND {tenant} = CAST($2 AS {tenant type})`),
	sqlite:   clearKeyWhere(`id = ? AND {tenant} = CAST(? AS {tenant type})`),
	mysql:    `{current rows}` + clearKeyWhere(`id = ? AND {tenant} = ?`),
})

func clearKeyWhere(record string) string {
	return `
UPDATE {table} SET idempotency_key = NULL
WHERE ` + record + ` AND {opaque idempotency_key IS NOT NULL}
	AND (status IN ('cancelled', 'expired') OR status = 'pending' AND expires_at <= {now})`
}
