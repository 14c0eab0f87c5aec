package store

import (
	"database/sql"
	"slices"

	"github.com/gorm-outbox/outbox/policy"
	"gorm.io/gorm"
)

// hasContent selects records that Redact has something to delete from. Commit 4f0f208 left the
// provider's id, which can contain the recipient.
const hasContent = "(redacted_at IS NULL OR external_id IS NOT NULL)"

// redactable selects records that nobody is sending and that still have content.
var redactable = condition{"status <> 'processing' AND " + hasContent, nil}

// Redact deletes the content of the selected records. It ends those that could still be sent: the
// pending ones, and the dead ones, which a redrive would send without their content.
//
// It returns to locked records until they are free, or until the handle's context ends. Waiting for
// a lock while it holds others could deadlock with a transaction of the application.
func (s *Store) Redact(db *gorm.DB, f Filter, b Bulk) (done int64, err error) {
	left, err := s.withCopies(db, f, redactable)
	if b.Limit > 0 {
		left = firstOf(left, b.Limit)
	}
	if err != nil || b.DryRun {
		return int64(len(left)), err
	}
	for err == nil && len(left) > 0 {
		done, err = s.inParts(db, left, DefaultChunk, done, b, s.redactPart)
		if err == nil {
			left, err = s.among(db, left, redactable, "id")
		}
		if len(left) > 0 {
			rest(db.Statement.Context, maxRest)
		}
	}
	return done, err
}

// redactPart redacts those of the records that are not locked.
//
// A cancelled record gives up its idempotency key, so one that has a key ends as suppressed
// instead. MySQL assigns the columns in alphabetical order, and later ones see the new values:
// hence no condition reads redacted_at, and status is assigned after the columns that read it.
func (s *Store) redactPart(db *gorm.DB, part []int64, _ int64) (int64, error) {
	ids, err := s.engine.lock(s, s.where(db, []condition{s.withIDs(part), redactable}).Order("id"))
	if err != nil {
		return 0, err
	}
	clock, err := s.Clock(db, 0)
	if err != nil {
		return 0, err
	}
	now := s.Time(clock)
	const keyed = "CASE WHEN " + sendable + " AND idempotency_key IS NOT NULL THEN "
	changed := s.where(db, []condition{s.withIDs(ids), redactable}).UpdateColumns(map[string]any{
		"recipient": "", "payload": s.cast("null", "jsonb"), "headers": nil, "last_error_text": nil,
		"external_id": nil, "redacted_at": now, "updated_at": now, "blocks_key": nil,
		"failing_since": nil,
		"dead_at":       gorm.Expr("CASE WHEN sent_at IS NULL THEN coalesce(dead_at, ?) END", now),
		"last_error_category": gorm.Expr(
			keyed+"? ELSE last_error_category END", policy.CategorySuppressed),
		"last_error_code": gorm.Expr(keyed + "'redacted' ELSE last_error_code END"),
		"status": gorm.Expr(
			keyed + "'rejected' WHEN " + sendable + " THEN 'cancelled' ELSE status END"),
	})
	return changed.RowsAffected, changed.Error
}

// withCopies returns the ids of the selected records that match a condition, in order. If the
// filter names records by an id or a key, it adds their copies, which have neither.
func (s *Store) withCopies(db *gorm.DB, f Filter, c condition) ([]int64, error) {
	if !f.few() && f.MessageID == "" {
		return s.idsOf(db, f, c, 0)
	}
	all, err := s.idsOf(db, f, condition{"id > 0", nil}, 0)
	for copies := all; err == nil && len(copies) > 0; {
		copies, err = s.among(db, copies, condition{"copy_id > id", nil}, "copy_id")
		all = append(all, copies...)
	}
	if err != nil {
		return nil, err
	}
	slices.Sort(all)
	return s.among(db, slices.Compact(all), c, "id")
}

// among returns a column of those records that have one of the ids and match a condition.
func (s *Store) among(db *gorm.DB, ids []int64, c condition, column string) ([]int64, error) {
	db = Session(db.Statement.Context, db)
	var all []int64
	for part := range slices.Chunk(ids, DefaultChunk) {
		var found []int64
		err := s.where(db, []condition{s.withIDs(part), c}).Order("id").Pluck(column, &found).Error
		if err != nil {
			return nil, err
		}
		all = append(all, found...)
	}
	return all, nil
}

// Remaining counts the records that Redact selects and that still have content, by status.
func (s *Store) Remaining(db *gorm.DB, f Filter) (map[policy.Status]int64, error) {
	ids, err := s.withCopies(db, f, condition{hasContent, nil})
	if err != nil {
		return nil, err
	}
	counts := map[policy.Status]int64{}
	for part := range slices.Chunk(ids, DefaultChunk) {
		rows, err := s.where(Session(db.Statement.Context, db), []condition{s.withIDs(part)}).
			Select("status, count(*)").Group("status").Rows()
		err = scanAll(rows, err, func(rows *sql.Rows) error {
			var status policy.Status
			var n int64
			err := rows.Scan(&status, &n)
			counts[status] += n
			return err
		})
		if err != nil {
			return nil, err
		}
	}
	return counts, nil
}
