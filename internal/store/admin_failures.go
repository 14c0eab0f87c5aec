package store

import (
	"cmp"
	"database/sql"
	"slices"
	"time"

	"gorm.io/gorm"
)

// FailureGroup counts dead records with the same cause.
type FailureGroup struct {
	Topic    string    // their topic
	Type     string    // their type, or empty
	Category string    // category of the last failed attempt
	Code     string    // code of the last failed attempt, or empty
	Count    int64     // number of records
	First    time.Time // when the first of them died
	Last     time.Time // when the last of them died
	SampleID int64     // the ID of one of the newest records
	Capped   bool      // the count stopped at the limit
}

// Failures groups the selected records, which must all be dead, and returns the largest group
// first. It counts the records that died last, at most limit. Zero means CountLimit.
func (s *Store) Failures(db *gorm.DB, f Filter, limit int) ([]FailureGroup, error) {
	if limit == 0 {
		limit = CountLimit
	}
	db = session(db)
	found := map[FailureGroup]*FailureGroup{} // the key has only the fields of the cause
	left := int64(limit)
	terms := s.conditions(f)
	err := s.eachFailed(db, f, func(part []condition) (enough bool, err error) {
		newest := s.where(db, append(part, terms...)).
			Select("topic, type, last_error_category, last_error_code, dead_at, id").
			Order("dead_at DESC, id DESC").Limit(int(left))
		err = groupByCause.query(s, db, subquery{newest}, func(rows *sql.Rows) error {
			var g FailureGroup
			err := g.scan(rows)
			left -= g.Count
			cause := FailureGroup{Topic: g.Topic, Type: g.Type, Category: g.Category, Code: g.Code}
			if earlier := found[cause]; earlier != nil {
				earlier.add(g)
			} else {
				found[cause] = &g
			}
			return err
		})
		return left == 0, err
	})
	var groups []FailureGroup
	for _, g := range found {
		g.Capped = left == 0
		groups = append(groups, *g)
	}
	slices.SortFunc(groups, largestFirst)
	return groups, err
}

// groupByCause groups the records of a query by their cause, and returns the columns that
// FailureGroup.scan reads.
var groupByCause = define[subquery]("groupByCause", texts{
	standard: `
WITH dead AS (@records)
SELECT topic, type, coalesce(last_error_category, ''), coalesce(last_error_code, ''), count(*),
	min({exact dead_at}), max({exact dead_at}), max(id)
FROM dead GROUP BY 1, 2, 3, 4`,
})

// add merges another group with the same cause into g.
func (g *FailureGroup) add(other FailureGroup) {
	g.Count += other.Count
	if other.First.Before(g.First) {
		g.First = other.First
	}
	if other.Last.After(g.Last) {
		g.Last, g.SampleID = other.Last, other.SampleID
	}
}

func largestFirst(a, b FailureGroup) int {
	return cmp.Or(cmp.Compare(b.Count, a.Count), cmp.Compare(b.SampleID, a.SampleID))
}

func (g *FailureGroup) scan(rows *sql.Rows) error {
	var first, last storedTime
	err := rows.Scan(
		&g.Topic, &g.Type, &g.Category, &g.Code, &g.Count, &first, &last, &g.SampleID,
	)
	g.First = first.UTC()
	g.Last = last.UTC()
	return err
}
