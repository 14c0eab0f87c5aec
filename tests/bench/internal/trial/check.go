package trial

import (
	"context"
	"fmt"
)

// HasMessages is false for the contenders that only write the rows of the app.
func (s *Session) HasMessages() bool { return s.store.Table != "" }

// CheckOrders returns an error unless the database contains the given number of rows of the app.
func (s *Session) CheckOrders(ctx context.Context, orders int) error {
	var written int
	err := s.conn.QueryRowContext(ctx, "SELECT count(*) FROM orders").Scan(&written)
	if err == nil && written != orders {
		err = fmt.Errorf("the app wrote %d rows, but the table has %d", orders, written)
	}
	return err
}

// CheckStored returns an error unless the database contains each of the messages 0 ≤ n < count
// once, and the given number of rows of the app.
func (s *Session) CheckStored(ctx context.Context, count, orders int) error {
	if err := s.CheckOrders(ctx, orders); err != nil {
		return err
	}
	if !s.HasMessages() {
		return nil
	}
	var stored, distinct, most int
	err := s.conn.QueryRowContext(ctx, fmt.Sprintf(
		"SELECT count(*), count(DISTINCT n), coalesce(max(n), -1) "+
			"FROM (SELECT %s AS n FROM %s) AS numbers WHERE n >= 0",
		s.store.Number, s.store.Table)).Scan(&stored, &distinct, &most)
	if err != nil {
		return err
	}
	if stored != count || distinct != count || most != count-1 {
		return fmt.Errorf(
			"of %d messages enqueued, %d are stored, %d of them different, the last numbered %d",
			count, stored, distinct, most,
		)
	}
	return nil
}

// CheckRecorded returns an error unless every message is recorded as delivered at the first
// attempt.
func (s *Session) CheckRecorded(ctx context.Context) error {
	var left int
	err := s.conn.QueryRowContext(ctx, fmt.Sprintf(
		"SELECT count(*) FROM %s WHERE NOT (%s) AND %s >= 0",
		s.store.Table, s.store.Finished, s.store.Number)).Scan(&left)
	if err == nil && left > 0 {
		err = fmt.Errorf("%d messages are not recorded as delivered at the first attempt", left)
	}
	return err
}
