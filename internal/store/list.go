package store

import (
	"slices"
	"strings"
	"time"

	"gorm.io/gorm"
)

// Position is the last record of the previous page.
type Position struct {
	ID     int64     // zero: there is no previous page
	Topic  string    // only for lists in the order of the claim index
	DueAt  time.Time // the same
	DeadAt time.Time // only for lists in the order of the index of dead records
}

// List returns a page of records as the GORM model R. They have the order of the index that
// contains them. With reveal, List also reads the columns that may contain private data.
func List[R any](
	s *Store, db *gorm.DB, f Filter, after Position, limit int, reveal bool,
) (page []R, err error) {
	db = Session(db.Statement.Context, db)
	terms := append(s.conditions(f), s.behind(f, after)...)
	switch {
	case f.Unfinished():
		err = s.listUnfinished(db, &page, terms, limit, reveal)
		return page, err
	case f.Unsent():
		walk := s.newestDead(f)
		if after.ID != 0 {
			walk.at, walk.id = s.engine.param(after.DeadAt), after.ID
		}
		err = s.eachDead(db, f, walk, func(part []condition) (enough bool, err error) {
			query := s.where(db, append(part, terms...)).Select(s.visible(reveal))
			page, err = fill(page, limit, query.Order("dead_at DESC, id DESC"))
			return len(page) == limit, err
		})
		return page, err
	}
	bounds, err := s.idBounds(db, f)
	if err != nil {
		return nil, err
	}
	query := s.where(db, append(terms, bounds...)).Select(s.visible(reveal))
	return fill(page, limit, query.Order("id DESC"))
}

// fill appends the records of a query to a page until it has limit records.
func fill[R any](page []R, limit int, query *gorm.DB) ([]R, error) {
	var more []R
	err := query.Limit(limit - len(page)).Find(&more).Error
	if page == nil {
		return more, err
	}
	return append(page, more...), err
}

// listUnfinished reads a page in the order of the claim index. Records with ordering keys are not
// in that index, so the database sorts them.
func (s *Store) listUnfinished(
	db *gorm.DB, dest any, terms []condition, limit int, reveal bool,
) error {
	const order = "topic, due_at, id"
	topics, err := collectTexts(Session(db.Statement.Context, db), s.sql[orderedTopicsSQL])
	if err != nil {
		return err
	}
	part := func(kind string, args ...any) *gorm.DB {
		of := append(slices.Clone(terms), condition{kind, args})
		return s.where(Session(db.Statement.Context, db), of).Select(s.visible(reveal)).
			Order(order).Limit(limit)
	}
	return Session(db.Statement.Context, db).Raw(
		"WITH a AS (?), b AS (?) SELECT * FROM a UNION ALL SELECT * FROM b ORDER BY "+order+
			" LIMIT ?",
		part(unordered), part(s.sql[orderedTerm]+" AND topic IN ?", topics), limit,
	).Find(dest).Error
}

// behind returns the condition for the records after a position, in the order of the list.
func (s *Store) behind(f Filter, after Position) []condition {
	switch {
	case after.ID == 0:
		return nil
	case f.Unfinished():
		return []condition{{
			"(topic, due_at, id) > (?, ?, ?)",
			[]any{after.Topic, s.engine.param(after.DueAt), after.ID},
		}}
	case f.Unsent():
		return []condition{
			{"(dead_at, id) < (?, ?)", []any{s.engine.param(after.DeadAt), after.ID}},
		}
	default:
		return []condition{{"id < ?", []any{after.ID}}}
	}
}

// idSlack is more than the times of records can deviate from the order of their ids. A record has
// the time at which its call began, but gets its id later in the call.
const idSlack = time.Hour

// idBounds converts the times of a filter into bounds for the ids, because the time of enqueue is
// not indexed. No record ends before it is enqueued, so EndedTo also gives a bound.
func (s *Store) idBounds(db *gorm.DB, f Filter) (bounds []condition, err error) {
	bound := func(t time.Time, slack time.Duration, operator string) {
		if t.IsZero() || err != nil {
			return
		}
		var id int64
		id, err = s.firstSince(db, t.Add(slack).UTC())
		bounds = append(bounds, condition{"id " + operator + " ?", []any{id}})
	}
	bound(f.EnqueuedFrom, -idSlack, ">=")
	bound(f.EnqueuedBy, idSlack, "<")
	bound(f.EnqueuedTo, idSlack, "<")
	if f.EnqueuedTo.IsZero() {
		bound(f.EndedTo, idSlack, "<")
	}
	return bounds, err
}

// firstSince returns the id of the first record that was enqueued at t or later. It does a binary
// search over the ids, because the time is not indexed and ids are assigned in the order of
// enqueue. Transactions overlap, so the result is not exact.
func (s *Store) firstSince(db *gorm.DB, t time.Time) (int64, error) {
	db = Session(db.Statement.Context, db)
	var low, high int64
	err := collectRow(db, s.sql[idRangeSQL], nil, &low, &high)
	for err == nil && low < high {
		middle := low + (high-low)/2
		found := high // if there is no record after the middle
		recent := true
		err = collectRow(db, s.sql[ageSQL], []any{middle, s.engine.param(t)}, &found, &recent)
		if recent {
			high = middle
		} else {
			low = found + 1
		}
	}
	return low, err
}

// visible returns the columns to read. Columns that may contain private data are only read with
// reveal.
func (s *Store) visible(reveal bool) string {
	var columns []string
	for _, c := range s.recordColumns() {
		switch {
		case c.name == s.options.TenantName:
			columns = append(columns, s.sql[tenantText]+" AS tenant_id")
		case c.name == "headers" && reveal: // a row from SQL can have any JSON there
			columns = append(columns, s.sql[headersTerm]+" AS headers")
		case c.name == "recipient" || c.name == "payload" || c.name == "headers":
			if reveal {
				columns = append(columns, c.name)
			}
		default:
			columns = append(columns, c.name)
		}
	}
	return strings.Join(columns, ", ")
}
