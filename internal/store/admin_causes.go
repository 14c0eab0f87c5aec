package store

import (
	"cmp"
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
			n, err := s.group(db, records, true, found.add)
			all = append(all, found.largest(n == int64(limit))...)
			return err
		})
	} else {
		found := rankings{}
		var capped bool
		capped, err = s.eachNewestFailed(db, f, limit, true, func(part *gorm.DB) (int64, error) {
			return s.group(db, part, true, found.add)
		})
		all = found.largest(capped)
	}
	slices.SortFunc(all, func(a, b CauseFailures) int { return a.compare(b.FailureGroup) })
	return all, err
}

// rankings collects the records of each cause. Its keys have only the fields that name a cause.
// The database could rank the tenants, but sorting them there takes longer than sending them.
type rankings map[FailureGroup]*ranking

type ranking struct {
	FailureGroup

	tenants map[string]int64
}

func (all rankings) add(g TenantFailures) {
	cause := FailureGroup{Topic: g.Topic, Type: g.Type, Category: g.Category, Code: g.Code}
	r := all[cause]
	if r == nil {
		all[cause] = &ranking{g.FailureGroup, map[string]int64{g.TenantID: g.Count}}
		return
	}
	sample := max(r.SampleID, g.SampleID)
	r.add(g.FailureGroup)
	r.SampleID = sample
	r.tenants[g.TenantID] += g.Count
}

// largest returns the causes with their largest tenants, and sets their Capped field to capped.
func (all rankings) largest(capped bool) (causes []CauseFailures) {
	for _, r := range all {
		tenants := make([]TenantCount, 0, len(r.tenants))
		for tenant, n := range r.tenants {
			tenants = append(tenants, TenantCount{tenant, n})
		}
		slices.SortFunc(tenants, func(a, b TenantCount) int {
			return cmp.Or(cmp.Compare(b.Count, a.Count), cmp.Compare(a.TenantID, b.TenantID))
		})
		r.Capped = capped
		largest := slices.Clone(tenants[:min(len(tenants), largestTenants)])
		causes = append(causes, CauseFailures{r.FailureGroup, largest})
	}
	return causes
}
