package store

import (
	"math"
	"slices"

	"github.com/gorm-outbox/outbox/internal/sleep"
	"gorm.io/gorm"
)

// A stored expiry from 1170 to 1800 stands for cancelled_at. It is 800 years early, and the first
// moment of 1800 means none. A migration converts it. An unfinished record keeps that expiry,
// because a worker that is attempting it may know no other mark. To everything else in this
// package, the expiry has simply passed.

// mayHaveOldMarks reports whether a table lacks the index of dead keys in its present form. Every
// migration converts the marks before it builds that index, so one that is interrupted repeats the
// conversion.
func (s *Store) mayHaveOldMarks(t table, has catalogue) bool {
	_, base := s.split()
	current := has["index "+base+deadKeysIndex]
	if s.onMySQL() {
		current = has["index "+base+failedKeysIndex] && !has["outdated "+base+failedKeysIndex]
	}
	return t.hasRecords() && !current
}

const (
	// unconverted leaves out the unfinished records that have their cancelled_at.
	unconverted = `
  AND (cancelled_at IS NULL OR sent_at IS NOT NULL OR dead_at IS NOT NULL)`

	postgresOldMark = `expires_at BETWEEN '1170-01-01 00:00+00' AND '1800-01-01 00:00+00'` + unconverted
	mysqlOldMark    = `expires_at BETWEEN '1170-01-01' AND '1800-01-01'` + unconverted
	sqliteOldMark   = `expires_at BETWEEN '1170-01-01' AND '1800-01-01 00:00:00.000+00:00'` + unconverted

	// The time of the cancellation is not stored, so the last write stands for it.
	setMark = ` SET cancelled_at = coalesce(cancelled_at, updated_at),
  expires_at = CASE WHEN ` + unfinished + ` THEN expires_at
    WHEN expires_at < `

	// The hours are 800 years in every time zone. Citus adds them only in a subquery.
	postgresSetMark = setMark + `'1800-01-01 00:00+00' THEN (SELECT expires_at + interval '7012656 hours') END
WHERE `
	mysqlSetMark = setMark + `'1800-01-01' THEN expires_at + INTERVAL 800 YEAR END
WHERE `

	sqliteConvertMarks = `UPDATE {table}` + setMark +
		`'1800-01-01' THEN (substr(expires_at, 1, 4) + 800) || substr(expires_at, 5) END
WHERE ` + sqliteOldMark
)

// markConversion finds all records before it locks the first, because Enqueue may need the
// idempotency key of one.
func (postgres) markConversion(s *Store) change {
	c := briefly(s.fill(`UPDATE {table}`+postgresSetMark+
		`id = ANY(ARRAY(SELECT id FROM {table}
  WHERE `+postgresOldMark+`))`, 0))
	c.converts = true
	return c
}

// markConversion reads without locks. Under REPEATABLE READ, the scan would block all inserts. A
// migration tool may have begun a transaction, whose level cannot change.
func (mysql) markConversion(s *Store) change {
	convert := s.fill(`UPDATE {table}`+mysqlSetMark+mysqlOldMark, 0)
	return change{statements: []string{convert}, converts: true, online: []string{
		"COMMIT", "SET TRANSACTION ISOLATION LEVEL READ COMMITTED", convert,
	}}
}

// hasOldMark selects the records that the conversion changes.
var hasOldMark = define[none]("hasOldMark", texts{postgres: postgresOldMark, mysql: mysqlOldMark})

// convertListed converts the marks of the records, and returns no rows. Its comment lets each shard
// of Vitess commit by itself.
var convertListed = define[recordsParams]("convertListed", texts{
	postgres: `UPDATE {table}` + postgresSetMark + `@records AND ` + postgresOldMark,
	mysql: `UPDATE /*vt+ MULTI_SHARD_AUTOCOMMIT=1 */ {table} FORCE INDEX (PRIMARY)` + mysqlSetMark +
		`@records AND ` + mysqlOldMark,
})

// convertBeforeIndexes adds the columns of the records and converts their marks, if that is among
// the missing changes. The conversion reads the whole table, so it runs after the commit that
// frees the table.
func (s *Store) convertBeforeIndexes(db *gorm.DB, missing []change, p Patience) error {
	if !slices.ContainsFunc(missing, func(c change) bool { return c.converts }) {
		return nil
	}
	first := func(c change) bool {
		return c.table == s.options.Table && c.index == nil && !c.converts
	}
	if slices.ContainsFunc(missing, first) {
		if err := s.apply(db, "", p, first); err != nil {
			return err
		}
	}
	return s.whenGateKnowsColumns(db.Statement.Context, func() error {
		return s.whenFree(db, "", p, func() error { return s.convertMarks(db, p) })
	})
}

// convertMarks converts the marks in short transactions that wait for no lock, and returns to the
// locked records for as long as its Patience allows.
func (s *Store) convertMarks(db *gorm.DB, p Patience) error {
	left, err := s.findOldMarks(db)
	w := s.newWait(p, "convert the cancelled messages of "+s.options.Table)
	for err == nil {
		if left, err = s.convertUnlocked(db, left); err != nil || len(left) == 0 {
			break
		}
		w.skip()
		sleep.For(db.Statement.Context, lockWait)
		err = w.note(s.tableRivals(db, s.options.Table))
	}
	return err
}

// convertUnlocked converts the marks of those records that are not locked, and returns the others.
func (s *Store) convertUnlocked(db *gorm.DB, ids []int64) (locked []int64, err error) {
	for part := range slices.Chunk(ids, DefaultChunk) {
		var found []int64
		old := []condition{s.withIDs(part), {hasOldMark.text(s), nil}}
		err := s.convertPart(db, part, old)
		if err == nil {
			err = s.where(db, old).Pluck("id", &found).Error
		}
		if err != nil {
			return nil, err
		}
		locked = append(locked, found...)
	}
	return locked, nil
}

// convertPart converts the marks of those records that match old and are not locked. On all shards
// of Vitess it waits for locks instead, because an application's transaction may use only one.
func (s *Store) convertPart(db *gorm.DB, ids []int64, old []condition) error {
	if s.sharded {
		return convertListed.exec(s, db, recordsParams{s.withIDs(ids)}).Error
	}
	return s.engine.chunk(db, func(db *gorm.DB) error {
		free, err := s.engine.lock(s, s.where(db, old))
		if err != nil || len(free) == 0 {
			return err
		}
		return convertListed.exec(s, db, recordsParams{s.withIDs(free)}).Error
	})
}

// scanChunk is the number of records that findOldMarks reads in one statement.
const scanChunk = 10_000

// findOldMarks returns the IDs of the records to convert. No index has them, so it reads the table
// in parts, each of which is too short to meet a timeout.
func (s *Store) findOldMarks(db *gorm.DB) (ids []int64, err error) {
	for after := int64(math.MinInt64); ; {
		var found, end []int64
		rest := []condition{{"id > ?", []any{after}}}
		err := s.where(db, rest).Order("id").Offset(scanChunk-1).Limit(1).Pluck("id", &end).Error
		if len(end) > 0 {
			rest, after = []condition{idRange(after, end[0])}, end[0]
		}
		if err == nil {
			err = s.where(db, rest).Where(hasOldMark.text(s)).Pluck("id", &found).Error
		}
		if ids = append(ids, found...); err != nil || len(end) == 0 {
			return ids, err
		}
	}
}
