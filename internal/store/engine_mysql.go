package store

import (
	"cmp"
	"database/sql"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/gorm-outbox/outbox/policy"
	"gorm.io/gorm"
)

// mysql is the engine for MySQL 8.0.20 and MariaDB 10.6, or later. Times are in UTC and are passed
// as strings, so that neither the time zone of the session nor the driver's options parseTime and
// loc matter.
//
// An UPDATE cannot return rows, so most of the outbox's own writes are short transactions of two
// statements. They are READ COMMITTED: under the default level, a claim would lock the gaps into
// which applications insert.
//
// Statements that name their records by ID force the primary key. The server would otherwise read
// and lock every row of a small table, and concurrent claims would skip them all.
type mysql struct{}

// mysqlTime is the layout of times in MySQL.
const mysqlTime = "2006-01-02 15:04:05.000000"

func (mysql) choose(t texts) string { return cmp.Or(t.mysql, t.standard) }

func (mysql) quote(name string) string { return "`" + strings.ReplaceAll(name, ".", "`.`") + "`" }

func (mysql) now() string { return `UTC_TIMESTAMP(6)` }

func (m mysql) after(microseconds string) string {
	return "(" + m.now() + " + INTERVAL " + microseconds + " MICROSECOND)"
}

func (mysql) subquery(expression string) string { return expression }

func (mysql) exact(column string) string { return `CAST(` + column + ` AS CHAR)` }

func (mysql) idType() string { return "identity" }

func (mysql) schemas() bool { return true }

// columnType stores strings as varchar, which is short enough for an index. It stores JSON as text,
// because MySQL's own type rounds large numbers.
func (mysql) columnType(c column) string {
	switch {
	case c.typ == "jsonb" && c.name == "": // for a CAST, which does not accept longtext
		return "char"
	case c.typ == "text" && c.name == "": // in a CAST, no table supplies the character set
		return "varchar(255) CHARACTER SET utf8mb4"
	case c.name == "recipient", c.name == "last_error_text":
		return "varchar(2000)"
	case c == callColumn: // too long for a varchar, and in no index
		return "text"
	case c.name == "ordering_key": // a longer column would make its indexes too long
		return "varchar(200)"
	}
	return cmp.Or(mysqlTypes[c.typ], c.typ)
}

// mysqlTypes maps the types of columns to those of MySQL. Other types have the same name.
var mysqlTypes = map[string]string{
	"identity": "bigint AUTO_INCREMENT", "uuid": "char(36)", "jsonb": "longtext",
	"timestamptz": "datetime(6)", "text": "varchar(255)",
}

func (mysql) param(t time.Time) any {
	if t.IsZero() {
		return "0001-01-01 00:00:00" // plain SQL may have written Go's zero time as a due time
	}
	return t.UTC().Format(mysqlTime)
}

func (mysql) idsParam(ids []int64) any { return gorm.Expr(idList(ids)) }

// idList returns IDs as an SQL list such as (1,2,3). They are not parameters, because a statement
// can have only so many.
func idList(ids []int64) string {
	list := make([]byte, 0, 10*len(ids)+2)
	for _, id := range ids {
		list = strconv.AppendInt(append(list, ','), id, 10)
	}
	if len(list) == 0 {
		return "(NULL)"
	}
	list[0] = '('
	return string(append(list, ')'))
}

// claimers returns one, because recording takes longer than claiming. With a second claim at the
// same time, a drain on MySQL is a tenth slower, and on MariaDB no faster.
func (mysql) claimers() int { return 1 }

func (mysql) singleWriter() bool { return false }

func (mysql) isolation() sql.IsolationLevel { return sql.LevelReadCommitted }

func (mysql) asText(column string) string { return "concat(" + column + ")" }

func (mysql) failedRanges() []string { return []string{"blocks_key = true", "blocks_key IS NULL"} }

func (m mysql) write(
	db *gorm.DB, first bound, then func(ids literal) bound,
) (ids []int64, err error) {
	err = m.chunk(db, func(tx *gorm.DB) error {
		if ids, err = first.ids(tx); err != nil || len(ids) == 0 {
			return err
		}
		return then(literal(idList(ids))).exec(tx).Error
	})
	return ids, err
}

// takeTokens refills the bucket of each lane, takes tokens from it, and reads how many were granted
// and how many are left.
func (m mysql) takeTokens(
	s *Store, db *gorm.DB, topic string, rate policy.Rate, wanted []Tokens,
) (granted []Tokens, err error) {
	err = m.chunk(db, func(tx *gorm.DB) error {
		granted = nil
		for _, w := range wanted {
			p := tokenParams{
				Topic: topic, Tenant: w.Tenant, Burst: rate.Burst, Rate: rate.PerSecond,
				Count: w.Count, Thousandths: topicRate(rate, wanted),
			}
			if err := takeTokens.exec(s, tx, p).Error; err != nil {
				return err
			}
			if err := grantTokens.exec(s, tx, p).Error; err != nil {
				return err
			}
			var left int64
			if err := selectGranted.row(s, tx, p, &w.Count, &left); err != nil {
				return err
			}
			w.Left = float64(left) / 1e6
			granted = append(granted, w)
		}
		return nil
	})
	return granted, err
}

// lock finds the records first and then locks them by ID. Locking a range would block inserts into
// it until the caller's transaction ends.
func (mysql) lock(s *Store, query *gorm.DB) (ids []int64, err error) {
	err = query.Session(&gorm.Session{}).Pluck("id", &ids).Error
	if err != nil || len(ids) == 0 {
		return nil, err
	}
	var locked []int64
	for part := range slices.Chunk(ids, DefaultChunk) {
		more, err := returning{}.lock(s, s.byIDs(query.Session(&gorm.Session{}), part))
		if err != nil {
			return nil, err
		}
		locked = append(locked, more...)
	}
	slices.Sort(locked)
	return slices.DeleteFunc(ids, func(id int64) bool { // keeps the order of the query
		_, ok := slices.BinarySearch(locked, id)
		return !ok
	}), nil
}

// unlocked locks the records before the UPDATE, because an UPDATE cannot read its own table.
func (m mysql) unlocked(s *Store, query *gorm.DB) (condition, error) {
	ids, err := m.lock(s, query)
	return s.withIDs(ids), err
}

func (m mysql) deleteUnlocked(s *Store, db *gorm.DB, terms []condition) (int64, error) {
	ids, err := m.lock(s, s.where(db, terms))
	if err != nil || len(ids) == 0 {
		return 0, err
	}
	deleted := deleteByID.exec(s, db, idParams{literal(idList(ids))})
	return deleted.RowsAffected, deleted.Error
}
