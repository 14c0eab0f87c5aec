package store

import (
	"cmp"
	"slices"
)

// inLockOrder returns the rows in the order in which their idempotency keys must be locked. Two
// calls that lock the same keys in opposite orders would deadlock, so every call uses the same
// order, across all its statements. An engine with a single writer needs no order.
//
// Before it sorts rows, it reserves their IDs and reads the time, so that IDs and due times still
// follow the order of the messages. That takes one more statement. Rows that are already sorted
// skip it, unless their message IDs may not be unique, because the results could then not be
// matched to the rows without IDs.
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
// to all rows, because the statements that insert them run at different times. On PostgreSQL, it is
// why the application's role needs the privilege USAGE on the table's sequence.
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
