package store

import (
	"context"
	"slices"
	"time"

	"github.com/gorm-outbox/outbox/internal/dbconn"
	"gorm.io/gorm"
)

// CountBehind counts the selected records that follow a position in the order of their list. It
// stops at limit, at the deadline or at an error, and then reports that the count is not complete.
func (s *Store) CountBehind(
	db *gorm.DB, f Filter, after Position, limit int, deadline time.Time,
) (total int64, complete bool) {
	if time.Now().After(deadline) {
		return 0, false
	}
	stopped := false
	count := func(db *gorm.DB, part []condition) (enough bool, err error) {
		n, err := s.countAtMost(db, part, limit-int(total))
		total += n
		stopped = total >= int64(limit) || time.Now().After(deadline)
		return stopped, err
	}
	err := optional(db, func(db *gorm.DB) error {
		return s.eachBehind(db, f, after, deadline, count)
	})
	return total, err == nil && !stopped
}

// eachBehind calls read with terms for each part of the selected records that follow a position,
// until it has read enough.
func (s *Store) eachBehind(
	db *gorm.DB, f Filter, after Position, deadline time.Time,
	read func(db *gorm.DB, part []condition) (enough bool, err error),
) error {
	terms := slices.Clip(append(s.conditions(f), s.behind(f, after)...))
	switch {
	case f.hasUniqueIndex():
		_, err := read(db, terms)
		return err
	case f.Unsent():
		w := s.newestDead(f)
		w.at, w.id = s.engine.param(after.DeadAt), after.ID
		return s.eachDead(db, f, &w, func(part []condition) (bool, error) {
			return read(db, append(part, terms...))
		})
	case f.Unfinished():
		// Unfinished records are not read in steps, so only the context can enforce the deadline.
		// That is not done in the caller's transaction, which an interrupted statement would end.
		if !dbconn.InTransaction(db.Statement.ConnPool) {
			ctx, cancel := context.WithDeadline(db.Statement.Context, deadline)
			defer cancel()
			db = db.WithContext(ctx)
		}
		for _, index := range s.backlogIndexes(f) {
			part := append(append(s.backlogConditions(f), s.behind(f, after)...), index)
			if enough, err := read(db, part); enough || err != nil {
				return err
			}
		}
		return nil
	}
	w, err := s.newestIDs(db, f, after.ID)
	if err != nil {
		return err
	}
	return w.each(func(ids condition) (bool, error) { return read(db, append(terms, ids)) })
}
