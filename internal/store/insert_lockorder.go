package store

import (
	"cmp"
	"slices"
)

// inLockOrder returns the rows in the order in which their keys must be locked. The order is the
// same for every Insert: two of them that lock the same keys in opposite orders would deadlock. It
// covers all rows, not only those of one statement.
//
// Rows that have to be sorted get their ids and the current time first, so that ids and due
// times still follow the order of the rows. This takes one more statement. Rows that are already in
// order do not need it, unless their message ids may not tell them apart; see chunkLen. Nor
// does an engine with a single writer, where no deadlock is possible.
func (s *Store) inLockOrder(tx direct, rows []Row) ([]Row, error) {
	shared := len(rows) > 1 && slices.ContainsFunc(rows, func(r Row) bool { return r.SharedID })
	if s.engine.singleWriter() || !shared && s.inOrderOfKeys(rows) {
		return rows, nil
	}
	if err := s.allocateIDs(tx, rows); err != nil {
		return nil, err
	}
	order := make([]int, len(rows))
	for i := range order {
		order[i] = i
	}
	slices.SortFunc(order, func(i, j int) int {
		return cmp.Or(s.engine.compareKeys(&rows[i], &rows[j]), cmp.Compare(i, j))
	})
	sorted := make([]Row, len(rows))
	for i, at := range order {
		sorted[i] = rows[at]
	}
	return sorted, nil
}

// inOrderOfKeys reports whether the rows are in lock order. It ignores rows without a key, which
// lock nothing.
func (s *Store) inOrderOfKeys(rows []Row) bool {
	var last *Row
	for i := range rows {
		if rows[i].Key == "" {
			continue
		}
		if last != nil && s.engine.compareKeys(last, &rows[i]) > 0 {
			return false
		}
		last = &rows[i]
	}
	return true
}

// allocateIDs assigns ids to the rows in their order. It also assigns one time, from the database,
// to all rows, because the statements that insert them run at different times.
func (s *Store) allocateIDs(tx direct, rows []Row) error {
	ids, now, err := s.engine.allocateIDs(s, tx, rows)
	if err != nil {
		return err
	}
	for i := range rows {
		rows[i].id = ids[i]
		rows[i].now = now
	}
	return nil
}
