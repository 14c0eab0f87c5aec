package store

import "gorm.io/gorm"

// Report is a provider's delivery report for a message.
type Report struct {
	ID         int64  // of the record, used with MessageID; zero: ExternalID is used
	MessageID  string // of the record, used with ID
	ExternalID string // id from the provider; empty: ID is used
	Tenant     string // for a sharded server; empty: unknown
	Status     string // the reported status
	Code       string // empty: none
	At         any    // from Store.Time
	Replaces   any    // time of the newest stored report that this one replaces
}

// RecordReport writes a report to its record, unless the record has a newer one. It reports whether
// the record exists.
func (s *Store) RecordReport(tx *gorm.DB, r Report) (found bool, err error) {
	args := []any{r.Replaces, r.Status, r.Replaces, null(r.Code), r.Replaces, r.At}
	statement := s.sql[reportByExternalIDSQL]
	if r.ExternalID == "" {
		statement = s.sql[reportByIDSQL]
		args = append(args, r.ID, r.MessageID)
	} else {
		args = append(args, r.ExternalID)
	}
	statement, args = s.onShard(statement, r.Tenant, args)
	ids, err := s.engine.write(Session(tx.Statement.Context, tx), statement, args...)
	return len(ids) > 0, err
}
