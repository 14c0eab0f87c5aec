package store

import (
	"cmp"
	"database/sql"
	"maps"
	"slices"

	"gorm.io/gorm"
)

// CauseFailures is a FailureGroup with its largest tenants.
type CauseFailures struct {
	FailureGroup

	Tenants []TenantCount // at most largestTenants, largest first
}

// TenantCount counts the records of a tenant.
type TenantCount struct {
	TenantID string // as the database spells it
	Count    int64  // at least one
}

const largestTenants = 10

// FailuresByCause is like Failures, or like Failing if the filter selects only unfinished records,
// but returns the largest tenants of each cause.
func (s *Store) FailuresByCause(db *gorm.DB, f Filter, limit int) (all []CauseFailures, err error) {
	limit = cmp.Or(limit, CountLimit)
	db = session(db)
	if f.Unfinished() {
		err = s.eachUnfinishedTopic(db, f, func(f Filter) error {
			records, err := s.longestFailing(db, f, limit, true, lastCategory)
			if err != nil {
				return err
			}
			found := rankings{}
			n, err := s.rank(db, records, largestTenants, found)
			all = append(all, found.largest(n == int64(limit))...)
			return err
		})
	} else {
		// A tenant that is small in each part can be large in all, so a part returns every tenant.
		found := rankings{}
		var capped bool
		capped, err = s.eachNewestFailed(db, f, limit, true, func(part *gorm.DB) (int64, error) {
			return s.rank(db, part, limit, found)
		})
		all = found.largest(capped)
	}
	slices.SortFunc(all, func(a, b CauseFailures) int { return a.compare(b.FailureGroup) })
	return all, err
}

// rankings collects the records of each cause. Its keys have only the fields that name a cause.
type rankings map[FailureGroup]*ranking

type ranking struct {
	FailureGroup

	tenants map[string]int64
}

// rank adds the records of a query to found, with at most so many tenants for each cause. It
// returns the number of records.
func (s *Store) rank(db, records *gorm.DB, tenants int, found rankings) (n int64, err error) {
	var g FailureGroup
	var t TenantCount
	var place int64
	var first, last storedTime
	dest := []any{
		&g.Topic, &g.Type, &g.Category, &g.Code, &g.Count, &first, &last, &g.SampleID,
		&t.TenantID, &t.Count, &place,
	}
	err = rankTenants.query(s, db, rankParams{records, tenants}, func(rows *sql.Rows) error {
		if err := rows.Scan(dest...); err != nil {
			return err
		}
		g.First, g.Last = first.UTC(), last.UTC()
		cause := FailureGroup{Topic: g.Topic, Type: g.Type, Category: g.Category, Code: g.Code}
		if found[cause] == nil {
			found[cause] = &ranking{g, map[string]int64{}}
			found[cause].Count = 0
		}
		if place == 1 { // each row of a cause repeats its totals
			found[cause].add(g)
			n += g.Count
		}
		found[cause].tenants[t.TenantID] += t.Count
		return nil
	})
	return n, err
}

// largest returns the causes with their largest tenants, and sets their Capped field to capped.
func (all rankings) largest(capped bool) (causes []CauseFailures) {
	for _, r := range all {
		tenants := slices.SortedFunc(maps.Keys(r.tenants), func(a, b string) int {
			return cmp.Or(cmp.Compare(r.tenants[b], r.tenants[a]), cmp.Compare(a, b))
		})
		c := CauseFailures{FailureGroup: r.FailureGroup}
		c.Capped = capped
		for _, tenant := range tenants[:min(len(tenants), largestTenants)] {
			c.Tenants = append(c.Tenants, TenantCount{tenant, r.tenants[tenant]})
		}
		causes = append(causes, c)
	}
	return causes
}

type rankParams struct {
	Records any // a subquery, as for groupByCauseAndTenant
	Tenants int // how many tenants of each cause to return
}

// rankTenants returns a row for each of the largest tenants of each cause: the fields of the
// cause's FailureGroup, the tenant, its count, and its place, starting with 1.
var rankTenants = define[rankParams]("rankTenants", texts{
	standard: `
WITH dead AS (@records), shares AS (
	SELECT topic, type, coalesce(last_error_category, '') AS category, coalesce(last_error_code, '') AS code,
		tenant, count(*) AS n, min(dead_at) AS first_at, max(dead_at) AS last_at, max(id) AS last_id
	FROM dead GROUP BY 1, 2, 3, 4, 5
), ranked AS (
	SELECT topic, type, category, code, sum(n) OVER cause AS total, min(first_at) OVER cause AS since_at,
		max(last_at) OVER cause AS until_at, max(last_id) OVER cause AS sample, tenant, n,
		row_number() OVER (PARTITION BY topic, type, category, code ORDER BY n DESC, last_id DESC) AS place
	FROM shares WINDOW cause AS (PARTITION BY topic, type, category, code)
)
SELECT topic, type, category, code, total, {exact since_at}, {exact until_at}, sample, tenant, n, place
FROM ranked WHERE place <= @tenants`,
})
