package cost

import (
	"context"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/internal/health"
	"gorm.io/gorm"
)

// counter is an instrument that has only the hook for reports. The hook notes the record's ID in
// the variable that its context has.
type counter struct{ outbox.Instrument }

func (c counter) Undelivered(ctx context.Context, _, _ string, id int64, _ time.Time) bool {
	*ctx.Value(c).(*int64) = id
	return true
}

var countedReports = []entry{
	{"RecordReport: a bounce that is counted", bounded, inTx(func(w *world, tx *gorm.DB) error {
		var counted int64
		r := w.take("sent")
		tx = tx.WithContext(context.WithValue(tx.Statement.Context, counter{}, &counted))
		_, err := outbox.RecordReport(tx, outbox.DeliveryReport{
			ExternalID: r.ExternalID, Status: outbox.ReportBounced, At: time.Now(),
		})
		return yes(counted == r.ID, err)
	})},
}

// latestReports has the calls that the command and the dashboard share. Neither
// database reaches its limit of 100,000 records.
var latestReports = []entry{
	{"health.Undelivered", upTo(onePass), func(w *world) error {
		_, _, err := health.Undelivered(w.db, outbox.Plugin{})
		return err
	}},
	{"health.WhyRejecting", upTo(onePass), func(w *world) error {
		_, _, err := health.WhyRejecting(w.db, outbox.Plugin{}, "email")
		return err
	}},
	{"health.ReadExpiry", scans(dead), func(w *world) error {
		_, err := health.ReadExpiry(w.db, outbox.Plugin{}, outbox.Filter{All: true}, false)
		return err
	}},
}

// onePass is how many more records the large database has.
const onePass = (factor - 1) * table
