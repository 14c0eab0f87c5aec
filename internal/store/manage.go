package store

import (
	"time"

	"github.com/gorm-outbox/outbox/policy"
	"gorm.io/gorm"
	"gorm.io/gorm/clause"
)

// skipLocked locks the rows of a query and skips rows that are already locked. Engines without row
// locks ignore it.
var skipLocked = clause.Locking{
	Strength: clause.LockingStrengthUpdate, Options: clause.LockingOptionsSkipLocked,
}

// Clock returns the database's time plus d.
func (s *Store) Clock(db *gorm.DB, d time.Duration) (time.Time, error) {
	var at instant
	err := collectRow(
		Session(db.Statement.Context, db), s.sql[clockSQL], []any{d.Microseconds()}, &at,
	)
	return at.UTC(), err
}

// Time converts a time into a parameter that can be compared with stored times.
func (s *Store) Time(t time.Time) any { return s.engine.param(t.UTC()) }

// Purge deletes the selected records that ended before the cutoff. It keeps records that block
// their ordering key. chunk is the number of records that one statement looks at. A dry run
// reads larger parts, because it keeps nobody waiting.
func (s *Store) Purge(
	db *gorm.DB, f Filter, cutoff time.Time, chunk int, b Bulk,
) (total int64, err error) {
	walk, terms, err := s.walkEnded(db, f, cutoff)
	if err != nil {
		return 0, err
	}
	if b.DryRun {
		chunk = max(chunk, deadPart)
	}
	before := s.Time(cutoff)
	err = s.inChunks(db, b.DryRun, func(db *gorm.DB) (committed func() (more bool), err error) {
		part, behind, err := s.nextPart(db, walk, chunk, before)
		if err != nil || part == nil {
			return nil, err
		}
		n, err := s.purgeChunk(db, append(part, terms...), before, b.DryRun, b.Limit-int(total))
		return func() bool {
			total += n
			if b.Limit > 0 {
				total = min(total, int64(b.Limit))
			}
			walk = behind
			b.report(total)
			return !walk.done && (b.Limit == 0 || total < int64(b.Limit))
		}, err
	})
	return total, err
}

// purgeChunk deletes or counts the selected records that ended before the cutoff. It skips locked
// records that ended unsent, and leaves them for another purge. A transaction that takes over keys
// locks such records in another order, and would deadlock with this one. A limit above zero is the
// maximum number to delete.
func (s *Store) purgeChunk(
	db *gorm.DB, terms []condition, cutoff any, dryRun bool, limit int,
) (n int64, err error) {
	ended := func() *gorm.DB {
		return s.where(db, terms).
			Where("coalesce(sent_at, dead_at) < ? AND blocks_key IS NOT TRUE", cutoff)
	}
	if dryRun {
		err = ended().Count(&n).Error
		return n, err
	}
	if limit > 0 {
		var ids []int64
		err := ended().Order("id").Limit(limit).Pluck("id", &ids).Error
		if err != nil || len(ids) == 0 {
			return 0, err
		}
		terms = append(terms, s.withIDs(ids))
	}
	free, err := s.engine.unlocked(s, ended().Where("dead_at IS NOT NULL"))
	if err != nil {
		return 0, err
	}
	deleted := ended().Where("(sent_at IS NOT NULL OR "+free.sql+")", free.args...).
		Delete(&identified{})
	return deleted.RowsAffected, deleted.Error
}

func (s *Store) countAtMost(db *gorm.DB, terms []condition, limit int) (n int64, err error) {
	err = s.where(Session(db.Statement.Context, db), terms).Count(&n).Error
	if limit > 0 {
		n = min(n, int64(limit))
	}
	return n, err
}

// Cancel cancels the selected pending records in the caller's transaction, at most limit. A limit
// of zero means no limit. It also cancels dead records that block their ordering key, if the filter
// asks for their status.
func (s *Store) Cancel(tx *gorm.DB, f Filter, limit int) (int64, error) {
	_, n, err := s.cancel(tx, f, limit)
	return n, err
}

// cancel also returns how many records it found. Workers may have claimed some of them since.
func (s *Store) cancel(tx *gorm.DB, f Filter, limit int) (found int, cancelled int64, err error) {
	ids, err := s.lockCancellable(tx, f, limit)
	if err != nil || len(ids) == 0 {
		return 0, 0, err
	}
	now := gorm.Expr(s.engine.now())
	var terms []condition
	if !f.AnyTenant {
		terms = append(terms, condition{s.sql[tenantTerm], []any{f.Tenant}}) // see vitess.go
	}
	changed := s.byIDs(s.where(Session(tx.Statement.Context, tx), terms), ids).
		Where("status = ? OR blocks_key", policy.StatusPending).
		UpdateColumns(map[string]any{
			"status": policy.StatusCancelled, "dead_at": now, "blocks_key": nil,
			"failing_since": nil, "updated_at": now,
		})
	return len(ids), changed.RowsAffected, changed.Error
}

// lockCancellable locks the selected records that can be cancelled, at most limit.
func (s *Store) lockCancellable(tx *gorm.DB, f Filter, limit int) (ids []int64, err error) {
	for _, w := range f.cancellable() {
		if limit > 0 && len(ids) == limit {
			break
		}
		more, err := s.lockUnclaimed(tx, append(s.conditions(f), w), limit-len(ids))
		if err != nil {
			return nil, err
		}
		ids = append(ids, more...)
	}
	return ids, nil
}

// cancellable returns a term for each index that contains records to cancel.
func (f Filter) cancellable() []condition {
	waiting := []condition{
		{unordered + " AND status = ?", []any{policy.StatusPending}},
		{ordered + " AND dead_at IS NULL AND status = ?", []any{policy.StatusPending}},
	}
	if len(f.Statuses) > 0 {
		waiting = append(waiting, condition{ordered + " AND blocks_key", nil})
	}
	return waiting
}

// CancelAll cancels the same records as Cancel in transactions of its own. It leaves messages that
// were enqueued after it began.
func (s *Store) CancelAll(db *gorm.DB, f Filter, b Bulk) (total int64, err error) {
	if f.EnqueuedTo.IsZero() {
		if f.EnqueuedTo, err = s.Clock(db, time.Millisecond); err != nil { // it is exclusive
			return 0, err
		}
	}
	if b.DryRun {
		return s.countCancellable(db, f, b.Limit)
	}
	left, err := s.few(db, f, "topic, due_at, id")
	if err != nil {
		return 0, err
	}
	err = s.inChunks(db, false, func(db *gorm.DB) (committed func() (more bool), err error) {
		size := b.next(total)
		part := f
		part.IDs = firstOf(left, DefaultChunk)
		found, n, err := s.cancel(db, part, size)
		return func() bool {
			more := left == nil && found == size
			total += n
			left = left[len(part.IDs):]
			b.report(total)
			return (more || len(left) > 0) && b.next(total) > 0
		}, err
	})
	return total, err
}

// countCancellable counts the selected records that can be cancelled, at most limit.
func (s *Store) countCancellable(db *gorm.DB, f Filter, limit int) (total int64, err error) {
	for _, w := range f.cancellable() {
		n, err := s.countAtMost(db, append(s.conditions(f), w), 0)
		total += n
		if err != nil {
			return total, err
		}
	}
	if limit > 0 {
		total = min(total, int64(limit))
	}
	return total, nil
}

// lockUnclaimed locks waiting records in the order of the claim index. It skips records that a
// worker is claiming. Waiting for the claim would keep the record locked until this transaction
// ends, and the worker could not write its outcome.
func (s *Store) lockUnclaimed(tx *gorm.DB, terms []condition, limit int) ([]int64, error) {
	waiting := s.where(
		Session(tx.Statement.Context, tx), terms,
	).Order("topic, due_at, id")
	if limit > 0 {
		waiting = waiting.Limit(limit)
	}
	return s.engine.lock(s, waiting)
}

// identified is a model for statements that need one.
type identified struct {
	ID int64 `gorm:"column:id;primaryKey"`
}
