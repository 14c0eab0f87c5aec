package store

import (
	"database/sql"
	"time"

	"gorm.io/gorm"
)

// ReportGroup counts the sent records of a topic that have the same delivery report.
type ReportGroup struct {
	Topic  string // the name of the topic
	Status string // the reported status; empty if the records have no report
	Code   string // the provider's code for the status, or empty
	Count  int64  // the number of records
}

// CountReports groups the records that were sent since a time by topic and delivery report. No
// index has the time of sending, so it looks at the newest CountLimit records of all topics.
func (s *Store) CountReports(db *gorm.DB, since time.Time) (groups []ReportGroup, err error) {
	p := newestSentParams{Among: CountLimit, Since: s.Time(since)}
	err = countByReport.query(s, session(db), p, func(rows *sql.Rows) error {
		var g ReportGroup
		err := rows.Scan(&g.Topic, &g.Status, &g.Code, &g.Count)
		groups = append(groups, g)
		return err
	})
	return groups, err
}

type newestSentParams struct {
	Among constant // how many of the newest records to read
	Since any      // records that were sent before this time are not counted
}

// countByReport returns the fields of a ReportGroup. It limits the number of records rather than a
// range of IDs, because IDs can have large gaps, as they do on a shard of Vitess.
var countByReport = define[newestSentParams]("countByReport", texts{
	standard: `
WITH newest AS (SELECT topic, sent_at, report_status, report_code FROM {table}{first rows} ORDER BY id DESC LIMIT @among)
SELECT topic, coalesce(report_status, ''), coalesce(report_code, ''), count(*)
FROM newest WHERE sent_at >= @since GROUP BY topic, report_status, report_code`,
})
