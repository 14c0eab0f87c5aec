package store

import (
	"context"

	"github.com/gorm-outbox/outbox/internal/dbconn"
	"gorm.io/gorm/clause"
)

// Leased returns the fields of a record's claim that decide its outcome. The Token is empty if the
// record has no lease or does not exist. In a transaction, Leased locks the record, because the
// snapshot may be older than the claim.
func (q *Queue) Leased(ctx context.Context, id int64) (*Claim, error) {
	db := q.session(ctx)
	p := leaseParams{ID: id, Locking: literal("")}
	if dbconn.InTransaction(db.Statement.ConnPool) {
		p.Locking = clause.Clause{
			Name: "FOR", Expression: clause.Locking{Strength: clause.LockingStrengthUpdate},
		}
	}
	r := claimRow{row: Claim{ID: id}}
	c := &r.row
	return c, selectLease.row(q.Store, db, p, intoText(&c.Token), intoText(&c.Topic),
		intoText(&c.OrderingKey), intoNumber(&c.Attempt), intoNumber(&c.MaxAttempts),
		scanner(r.expiry))
}

type leaseParams struct {
	ID      int64
	Locking clause.Expression
}

// selectLease returns the columns that Leased scans. The last is the time until the message
// expires, in microseconds.
var selectLease = define[leaseParams]("selectLease", texts{
	postgres: selectLeaseColumns + `CAST(extract(epoch FROM expires_at - {now}) * 1000000 AS bigint)
FROM {table} WHERE id = @id @locking`,

	sqlite: selectLeaseColumns + `CAST((julianday(expires_at) - julianday('now')) * 86400e6 AS integer)
FROM {table} WHERE id = @id`,

	mysql: `{current rows}` + selectLeaseColumns + `TIMESTAMPDIFF(MICROSECOND, {now}, expires_at)
FROM {table} WHERE id = @id @locking`,
})

const selectLeaseColumns = `
SELECT lease_token, topic, ordering_key, attempts, max_attempts, `
