package store

import (
	"database/sql"
	"slices"
	"time"

	"gorm.io/gorm"
	"gorm.io/gorm/clause"
)

// keysFirst is the number of keys in the first range of a walk over the index of idempotency keys.
const keysFirst = 100

// keysMost returns the largest number of keys in a range, which bounds the matches that are in
// memory. By default, Vitess refuses a query for which a shard returns more than 10,000 rows.
func (s *Store) keysMost() int64 {
	_, onVitess := s.engine.(vitess)
	return when[int64](onVitess || s.unsharded, 5000, 50_000)
}

// KeySearch is a search for a word in the index of idempotency keys.
type KeySearch struct {
	Parts    []string              // as in Words; there must be at least one
	Matches  func(key string) bool // reports whether a key with those parts really has the word
	Before   int64                 // only records below this ID count
	Deadline time.Time             // no further query begins after it
}

// tenantKey is an entry of the index of idempotency keys.
type tenantKey struct{ tenant, key string }

// SearchKeys passes the selected records whose idempotency keys have a word to an examiner, in no
// particular order and without their private data. It ignores the filter's Named text. The index is
// much smaller than the table, so it finds old records long before a scan does.
func SearchKeys[R, C any](
	s *Store, db *gorm.DB, f Filter, search KeySearch, e Examiner[R, C],
) error {
	steps, done := leavingTime(db)
	defer done()
	f.Named, f.Address = "", nil
	terms := slices.Clip(append(s.conditions(f), condition{"id < ?", []any{search.Before}}))
	w := keyWalk{span: keysFirst, tenant: f.Tenant, inTenant: !f.AnyTenant, oneTenant: !f.AnyTenant}
	for !w.done && time.Now().Before(search.Deadline) {
		matches, err := s.nextKeys(steps, &w, search)
		if err != nil {
			return cause(steps, err)
		}
		for part := range slices.Chunk(matches, wordsChunk) {
			ids, err := s.idsOfKeys(steps, part)
			var chunk []C
			if err == nil {
				chunk, err = e.read(s.where(steps, append(terms, s.withIDs(ids))).
					Select(s.visible(false)).Order("id DESC"))
			}
			if err != nil || len(chunk) > 0 && e.Take(chunk) == 0 {
				return cause(steps, err)
			}
			if time.Now().After(search.Deadline) {
				break
			}
		}
	}
	return nil
}

// keyWalk is a position in the index of idempotency keys. Each of its ranges is either a part of
// one tenant or some whole tenants, because no engine finds both ends of other ranges in the index.
type keyWalk struct {
	span      int64  // the number of keys in the next range
	tenant    string // the tenant that is being read, or the last that was
	key       string // the last key of that tenant that was read; empty before the first
	inTenant  bool   // the tenant may have more keys
	begun     bool   // without inTenant: the tenant has been read
	oneTenant bool   // the walk ends with the tenant
	done      bool
}

// nextKeys returns the keys with a word in the next range of a walk.
func (s *Store) nextKeys(db *gorm.DB, w *keyWalk, search KeySearch) ([]tenantKey, error) {
	began, order := time.Now(), s.keyOrder(w)
	terms, err := when(w.inTenant, s.nextOfTenant, s.nextTenants)(db, w)
	if err != nil {
		return nil, err
	}
	terms = append(terms, hasKey, s.contains("idempotency_key", search.Parts))
	var matches []tenantKey
	p := keyEntries{
		Columns: literal(s.tenantOfKey() + ", idempotency_key"), Among: allOf(terms),
		Order: order, Limit: constant(2 * w.span), // the range has about span entries
	}
	err = selectKeyEntries.query(s, db, p, func(rows *sql.Rows) error {
		var k tenantKey
		err := rows.Scan(&k.tenant, &k.key)
		if search.Matches(k.key) {
			matches = append(matches, k)
		}
		return err
	})
	w.span = min(max(nextSpan(w.span, time.Since(began)), keysFirst), s.keysMost())
	return matches, err
}

var hasKey = condition{"idempotency_key IS NOT NULL", nil}

// nextOfTenant advances a walk within its tenant, and returns the range that it has passed.
func (s *Store) nextOfTenant(db *gorm.DB, w *keyWalk) ([]condition, error) {
	terms := []condition{s.ofTenant(w.tenant), {"idempotency_key > ?", []any{w.key}}}
	end, err := s.rangeEnd(db, "idempotency_key", w, terms)
	if len(end) == 0 {
		w.inTenant, w.begun, w.done = false, true, w.oneTenant
		return terms, err
	}
	w.key = end[0]
	return append(terms, condition{"idempotency_key <= ?", []any{w.key}}), err
}

// nextTenants advances a walk to the beginning of the first tenant that does not fit into the
// range, and returns the range that it has passed.
func (s *Store) nextTenants(db *gorm.DB, w *keyWalk) (terms []condition, err error) {
	if w.begun {
		terms = append(terms, condition{isAfterTenant.text(s), []any{w.tenant}})
	}
	inIndex := append(slices.Clip(terms), condition{sql: inKeyIndex.text(s)})
	end, err := s.rangeEnd(db, s.tenantOfKey(), w, inIndex)
	if len(end) == 0 {
		w.done = true
		return terms, err
	}
	w.tenant, w.key, w.inTenant = end[0], "", true
	return append(terms, condition{isBeforeTenant.text(s), []any{w.tenant}}), err
}

// rangeEnd returns a column of the entry of the index that follows the first w.span entries which
// match the terms, or nothing if there is no such entry.
func (s *Store) rangeEnd(
	db *gorm.DB, column string, w *keyWalk, terms []condition,
) ([]string, error) {
	p := keyEntries{
		Columns: literal(column), Among: allOf(terms),
		Order: s.keyOrder(w), Limit: 1, Skip: constant(w.span),
	}
	return selectKeyEntries.strings(s, db, p)
}

// keyOrder returns the order of the index for the next range of a walk. Within one tenant, it
// leaves out the tenant, for the reason that claimOrderOf gives.
func (s *Store) keyOrder(w *keyWalk) literal {
	if w.inTenant {
		return "idempotency_key"
	}
	return literal(s.engine.quote(s.options.TenantName) + ", idempotency_key")
}

func allOf(terms []condition) clause.Expr {
	all := join(terms, " AND ")
	return gorm.Expr(all.sql, all.args...)
}

type keyEntries struct {
	Columns     literal
	Among       any     // the condition for the entries
	Order       literal // from keyOrder
	Limit, Skip constant
}

// selectKeyEntries returns entries of the index of idempotency keys, in its order. Without
// statistics, PostgreSQL would read and sort the table instead, if it did not favor the first rows.
var selectKeyEntries = define[keyEntries]("selectKeyEntries", texts{
	standard: `
WITH entries AS (
	SELECT @columns FROM {table}{first rows} WHERE @among
	ORDER BY @order LIMIT @limit OFFSET @skip
)
SELECT * FROM entries`,
})

// tenantOfKey selects the tenant as a string. Its alias has a space, so that ORDER BY cannot take
// it for the tenant column.
func (s *Store) tenantOfKey() string {
	return s.tenantText() + " AS " + s.engine.quote("its tenant")
}

// idsOfKeys returns the IDs of the records with some keys.
func (s *Store) idsOfKeys(db *gorm.DB, keys []tenantKey) (ids []int64, err error) {
	each := make([]condition, len(keys))
	for i, k := range keys {
		each[i] = condition{
			hasTenant.text(s) + " AND idempotency_key = ?", []any{k.tenant, k.key},
		}
	}
	err = s.where(db, []condition{either(each...)}).Pluck("id", &ids).Error
	return ids, err
}

// inKeyIndex selects the entries of the index of idempotency keys. On MySQL, it also has the
// records without a key, and reading past them takes time too.
var inKeyIndex = define[none]("inKeyIndex", texts{
	standard: `idempotency_key IS NOT NULL`,
	mysql:    `true`,
})

// isAfterTenant selects the records of the tenants after one.
var isAfterTenant = define[positional]("isAfterTenant", texts{
	standard: `{tenant} > CAST(? AS {tenant type})`,
	mysql:    `{tenant} > ?`,
})

// isBeforeTenant selects the records of the tenants before one.
var isBeforeTenant = define[positional]("isBeforeTenant", texts{
	standard: `{tenant} < CAST(? AS {tenant type})`,
	mysql:    `{tenant} < ?`,
})
