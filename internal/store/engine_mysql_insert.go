package store

import (
	"cmp"
	"database/sql"
	"slices"
	"strings"
	"time"

	"github.com/gorm-outbox/outbox/internal/dbconn"
)

// mysqlBeyondSnapshot is the suffix with which a SELECT also sees the rows that were committed
// after its transaction began.
const mysqlBeyondSnapshot = ` LOCK IN SHARE MODE`

// compareKeys follows the order of the index of keys, because an insert that finds its key taken
// also locks the gap before that key.
func (mysql) compareKeys(a, b *Row) int {
	return cmp.Or(cmp.Compare(a.Tenant, b.Tenant), cmp.Compare(a.Key, b.Key))
}

// insert first looks for existing keys, without a lock. An INSERT that meets an existing key locks
// the key and the gap before it. This blocks other inserts, and ends in a deadlock if two
// transactions want to take the key over.
//
// Another transaction can still take a key before the INSERT. A single row then fails with a
// duplicate key. With several rows, the INSERT skips such rows, and insert reads back which were
// written.
func (m mysql) insert(
	s *Store, tx direct, rows []Row, inserted []Inserted,
) (missing []Row, err error) {
	hasKeys := slices.ContainsFunc(rows, func(r Row) bool { return r.Key != "" })
	if hasKeys && !rows[0].raced && rows[0].replaces == 0 {
		if r := rows[0]; len(rows) == 1 {
			rows, err = s.readOwners(
				tx, rows, inserted, peekKeyOwner.text(s), r.N, r.Tenant, r.Key,
			)
		} else {
			rows, err = s.findExisting(tx, peekKeyOwners, rows, inserted)
		}
		if err != nil || len(rows) == 0 {
			return nil, err
		}
	}
	statement := insertMany.text(s)
	if hasKeys && len(rows) > 1 {
		statement = insertManyWithKeys.text(s)
	}
	ids, err := m.insertAll(s, tx, statement, rows)
	if hasKeys && len(rows) == 1 && dbconn.MySQLNumber(err) == dbconn.MySQLDuplicateKey {
		return rows, nil
	}
	if err != nil {
		return nil, err
	}
	if hasKeys && len(rows) > 1 {
		written := s.writtenBetween(slices.Min(ids), slices.Max(ids), rows)
		return readWritten(tx, rows, inserted, written.sql, written.args)
	}
	for i, r := range rows {
		inserted[r.N] = newlyInserted(ids[i], r)
	}
	return nil, nil
}

// writtenBetween returns the query for the records of rows whose IDs lie in a range.
func (s *Store) writtenBetween(first, last int64, rows []Row) condition {
	if s.sharded {
		p := shardRange{First: first, Last: last, Tenants: tenantList(rows)}
		return selectInsertedOnShards.bind(s, p).condition()
	}
	return condition{selectInserted.text(s), []any{first, last}}
}

// insertAll inserts the rows and returns the IDs that they can have. The ids of one statement have
// a constant distance.
func (m mysql) insertAll(
	s *Store, tx direct, statement string, rows []Row,
) ([]int64, error) {
	row := mysqlRow(m.now())
	if !rows[0].now.IsZero() {
		row = mysqlRow("TIMESTAMP'" + rows[0].now.Format(mysqlTime) + "'")
	}
	args := make([]any, 0, 15*len(rows))
	for _, r := range rows {
		args = append(args, nullID(r.id))
		args = append(args, r.params()...)
	}
	statement += row + strings.Repeat(", "+row, len(rows)-1)
	result, err := tx.pool.ExecContext(tx.ctx, statement, args...)
	if err != nil {
		return nil, s.explainNullID(err)
	}
	return s.insertedIDs(tx, rows, result)
}

// insertedIDs returns the IDs of the rows of one INSERT.
func (s *Store) insertedIDs(tx direct, rows []Row, result sql.Result) ([]int64, error) {
	first, err := result.LastInsertId()
	distance := int64(1)
	if err == nil && len(rows) > 1 && rows[0].id == 0 && !s.sharded {
		err = tx.collect(func(found *sql.Rows) error { return found.Scan(&distance) },
			"SELECT @@auto_increment_increment")
	}
	ids := make([]int64, len(rows))
	for i, r := range rows {
		ids[i] = r.id
		if r.id == 0 {
			ids[i] = first + int64(i)*distance
		}
	}
	return ids, err
}

// nullID returns the ID, or NULL for zero.
func nullID(id int64) any {
	if id == 0 {
		return nil
	}
	return id
}

// allocateIDs inserts blank rows and deletes them. The server does not use their IDs again.
//
// The deleted rows stay in the index until the transaction has ended, and the messages take their
// places. After a rollback to a savepoint, or of a row whose key is taken, MySQL would keep the gap
// locked where the row was, and calls that insert there at the same time would deadlock.
func (m mysql) allocateIDs(
	s *Store, tx direct, rows []Row,
) (ids []int64, now time.Time, err error) {
	var at instant
	for len(rows) > 0 && err == nil {
		blank := make([]Row, min(len(rows), insertRows))
		for i := range blank {
			blank[i] = Row{Tenant: rows[i].Tenant, Payload: []byte("null")}
		}
		rows = rows[len(blank):]
		more, failed := m.insertAll(s, tx, insertMany.text(s), blank)
		if failed != nil {
			return nil, time.Time{}, failed
		}
		at, err = s.deleteBlank(tx, blank, more)
		ids = append(ids, more...)
	}
	return ids, at.Time, err
}

// deleteBlank deletes the placeholder rows that were inserted to reserve IDs, and returns the time
// of the database.
func (s *Store) deleteBlank(tx direct, rows []Row, ids []int64) (now instant, err error) {
	if s.sharded {
		return s.deleteBlankOnShards(tx, rows, ids)
	}
	scan := func(found *sql.Rows) error { return found.Scan(&now) }
	if err = tx.collect(scan, selectCallTime.text(s)); err == nil {
		_, err = tx.exec(deleteBlankRows.text(s), returning{}.idsParam(ids))
	}
	return now, err
}
