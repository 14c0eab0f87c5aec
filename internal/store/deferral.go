package store

import (
	"context"
	"slices"
	"time"

	"gorm.io/gorm"
)

// The records of a held tenant would be at the head of the claim index, and every claim would have
// to skip them. Workers therefore defer them: they move their due times, and keep the old ones in
// due_before_hold.
//
// A deferred record is due again at the end of the hold, but at the latest when it has waited twice
// as long, or an hour longer. It is then deferred again, if the tenant is still held. So it is
// delivered even if the process that should restore it is killed.

// DeferHeld looks at the first records that a claim of a topic would find, at most limit. It defers
// those of held tenants that nobody has locked, and returns their number.
//
// It locks the lanes of these tenants. A concurrent Resume either waits and then finds the records,
// or has already ended the hold.
func (q *Queue) DeferHeld(ctx context.Context, topic string, limit int) (int, error) {
	ids, err := q.engine.write(q.session(ctx), q.sql[deferHeldSQL], topic, limit, topic)
	if err != nil {
		return 0, err
	}
	n, err := q.deferTypes(q.session(ctx), topic, limit)
	return max(len(ids), n), err
}

// restoreChunk is how many records one transaction restores. It is larger than DefaultChunk,
// because the operator waits for the messages.
const restoreChunk = 5000

// restore undoes DeferHeld for a tenant. Records that somebody has locked come last, because it has
// to wait for them.
func (s *Store) restore(db *gorm.DB, id LaneID) error {
	if id.Type != "" {
		return s.restoreType(db, id)
	}
	now, err := s.Clock(db, 0)
	if id.Tenant == "" || err != nil {
		return err
	}
	locked, err := s.restoreFree(db, id, s.deferred(id, now, Forever))
	for err == nil && len(locked) > 0 {
		rest(db.Statement.Context, maxRest)
		locked, err = s.restoreFree(db, id, chunkWalk{ids: locked})
	}
	return err
}

// restoreUntil undoes DeferHeld for a tenant whose hold was shortened. hold is the time that the
// hold would still have lasted. Locked records stay deferred.
func (s *Store) restoreUntil(db *gorm.DB, id LaneID, hold time.Duration) error {
	now, err := s.Clock(db, 0)
	if id.Tenant == "" || err != nil {
		return err
	}
	end := now.Add(hold + time.Second) // the lane was read a little earlier
	_, err = s.restoreFree(db, id, s.deferred(id, now, end))
	return err
}

// Advance makes records due that were released to wait for their tenant, if they would be due
// between two times from now. It restores their original due times.
func (q *Queue) Advance(ctx context.Context, id LaneID, from, until time.Duration) error {
	db := q.session(ctx)
	now, err := q.Clock(db, 0)
	if err != nil {
		return err
	}
	_, err = q.restoreFree(db, id, q.deferred(id, now.Add(from), now.Add(until)))
	return err
}

// deferred returns a walk over the records of a tenant that are due later than now, but by end.
func (s *Store) deferred(id LaneID, now, end time.Time) chunkWalk {
	return chunkWalk{byTime: true, times: timeWalk{
		mark:  laterSQL,
		more:  []any{id.Topic, id.Tenant},
		after: compareTime("due_at", ">"), at: s.engine.param(now),
		until: compareTime("due_at", "<="), bound: s.engine.param(end),
	}}
}

// restoreFree restores the records of a walk in chunks, and returns those that somebody has locked.
func (s *Store) restoreFree(
	db *gorm.DB, id LaneID, walk chunkWalk,
) (locked []int64, err error) {
	terms := []condition{
		{s.sql[deferredTerm], []any{id.Topic}}, {s.sql[tenantTerm], []any{id.Tenant}},
	}
	err = s.inChunks(db, false, func(db *gorm.DB) (committed func() (more bool), err error) {
		part, behind, err := s.nextPart(db, walk, restoreChunk, nil)
		if err != nil {
			return nil, err
		}
		left, err := s.restorePart(db, append(part, terms...))
		return func() bool {
			locked = append(locked, left...)
			walk = behind
			return !walk.done
		}, err
	})
	return locked, err
}

// restorePart restores the selected records, and returns those that somebody has locked.
func (s *Store) restorePart(db *gorm.DB, terms []condition) (locked []int64, err error) {
	var ids []int64
	if err := s.where(db, terms).Pluck("id", &ids).Error; err != nil || len(ids) == 0 {
		return nil, err
	}
	free, err := s.engine.lock(s, s.where(db, append(terms, s.withIDs(ids))))
	if err != nil {
		return nil, err
	}
	slices.Sort(free)
	locked = slices.DeleteFunc(ids, func(id int64) bool {
		_, ok := slices.BinarySearch(free, id)
		return ok
	})
	return locked, s.where(db, []condition{s.withIDs(free)}).UpdateColumns(map[string]any{
		"due_at": gorm.Expr("due_before_hold"), "due_before_hold": nil,
	}).Error
}
