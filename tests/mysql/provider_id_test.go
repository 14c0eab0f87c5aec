package mysql

import (
	"context"
	"fmt"
	"testing"

	driver "github.com/go-sql-driver/mysql"
	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
)

// The outcomes of a batch share one statement, which finds each provider id by the position of its
// record. The ids of the records have gaps, and are too large for a float.
func TestEachRecordOfABatchGetsItsProviderID(t *testing.T) {
	onBoth(t, func(t *testing.T, database newDatabase) {
		for _, interpolate := range []bool{false, true} {
			db := open(t, database(t), func(c *driver.Config) { c.InterpolateParams = interpolate })
			require.NoError(t, db.Use(outbox.Plugin{}))
			rig.Exec(t, db, fmt.Sprint("ALTER TABLE outbox AUTO_INCREMENT = ", int64(1)<<60))
			var messages []outbox.Message
			for n := range 60 {
				messages = append(messages, rig.Mail([]string{
					fmt.Sprint(n), fmt.Sprintf(`<%d'?"\@😀> `, n), "", fmt.Sprint("0", n),
				}[n%4]))
			}
			rig.Enqueue(t, db, messages...)
			rig.Exec(t, db, "DELETE FROM outbox WHERE id % 7 = 0")
			rig.Exec(t, db, "UPDATE outbox SET external_id = 'earlier', due_at = due_at - INTERVAL id % 5 SECOND")

			batch, err := outbox.Batch(outbox.BatchConfig{Size: 100}, func(
				_ context.Context, ds []outbox.Delivery,
			) (results []outbox.BatchResult, _ error) {
				for _, d := range ds {
					results = append(results, outbox.BatchResult{ExternalID: d.Type})
				}
				return results, nil
			})
			require.NoError(t, err)
			p, err := outbox.NewProcessor(db, outbox.ProcessorConfig{
				Transports: map[string]outbox.Transport{"email": batch},
			})
			require.NoError(t, err)
			sent := p.ProcessOnce(t.Context()).Sent

			records := rig.Records(t, db)
			require.Len(t, records, sent)
			require.Greater(t, sent, 50)
			for _, r := range records {
				want := r.Type
				if want == "" {
					want = "earlier"
				}
				require.Equal(t, &want, r.ExternalID)
			}
		}
	})
}
