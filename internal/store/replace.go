package store

import (
	"github.com/gorm-outbox/outbox/policy"
	"gorm.io/gorm"
)

// CodeReplaced is the error code of a replaced record that has an idempotency key.
const CodeReplaced = "replaced"

// replace ends the pending records that the new record with this id replaces, and makes it due as
// early as they were. It leaves records with higher ids, so that the latest message survives if
// transactions race, and locked ones, as Cancel does.
func (s *Store) replace(tx *gorm.DB, r *Row, id int64) error {
	h := Session(tx.Statement.Context, tx)
	tenant := condition{s.sql[tenantTerm], []any{r.Tenant}} // in every statement; see vitess.go
	ids, err := s.engine.lock(s, s.where(h, []condition{
		tenant, {s.sql[openKeyTerm], []any{r.Topic, r.OrderingKey}},
		{"type = ? AND status = 'pending' AND id < ?", []any{r.Type, id}},
	}).Order("id"))
	if err != nil || len(ids) == 0 {
		return err
	}
	replaced := func() *gorm.DB { return s.byIDs(s.where(h, []condition{tenant}), ids) }
	// A cancelled record would give up its idempotency key.
	const keyed = "CASE WHEN idempotency_key IS NOT NULL THEN "
	now := gorm.Expr(s.engine.now())
	err = replaced().Where("status = 'pending'").UpdateColumns(map[string]any{
		"status": gorm.Expr(keyed + "'rejected' ELSE 'cancelled' END"),
		"last_error_category": gorm.Expr(
			keyed+"? ELSE last_error_category END", policy.CategorySuppressed),
		"last_error_code": gorm.Expr(keyed + "'" + CodeReplaced + "' ELSE last_error_code END"),
		"dead_at":         now, "failing_since": nil, "updated_at": now,
	}).Error
	if err != nil {
		return err
	}
	var earliest storedTime
	err = replaced().Select(s.engine.exact("min(due_at)")).Row().Scan(&earliest)
	if err != nil {
		return err
	}
	due := s.Time(earliest.Time)
	return s.where(h, []condition{tenant, {"id = ? AND due_at > ?", []any{id, due}}}).
		UpdateColumn("due_at", due).Error
}
