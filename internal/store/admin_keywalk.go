package store

import (
	"database/sql"
	"slices"
	"time"

	"gorm.io/gorm"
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
	began := time.Now()
	terms, err := when(w.inTenant, s.nextOfTenant, s.nextTenants)(db, w)
	if err != nil {
		return nil, err
	}
	terms = append(terms, hasKey, s.contains("idempotency_key", search.Parts))
	var matches []tenantKey
	rows, err := s.where(db, terms).Select(s.tenantOfKey() + ", idempotency_key").
		Order(keyIndexOrder.text(s)).Rows() // the order keeps the planner on the index
	err = scanAll(rows, err, func(rows *sql.Rows) error {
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
	var end []string
	err := s.where(db, terms).Order("idempotency_key").Offset(int(w.span)).Limit(1).
		Pluck("idempotency_key", &end).Error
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
	var end []string
	err = s.where(db, append(terms, condition{sql: inKeyIndex.text(s)})).Select(s.tenantOfKey()).
		Order(keyIndexOrder.text(s)).Offset(int(w.span)).Limit(1).Scan(&end).Error
	if len(end) == 0 {
		w.done = true
		return terms, err
	}
	w.tenant, w.key, w.inTenant = end[0], "", true
	return append(terms, condition{isBeforeTenant.text(s), []any{w.tenant}}), err
}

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

// keyIndexOrder is the order of the index of idempotency keys.
var keyIndexOrder = define[none]("keyIndexOrder", texts{standard: `{tenant}, idempotency_key`})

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
