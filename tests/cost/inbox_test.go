package cost

import (
	"fmt"
	"testing"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
)

// This test counts pages, because PostgreSQL's counts of rows leave out the index entries that a
// scan reads and rejects.
func TestPurgingTheInboxReadsPagesInProportionToItsSize(t *testing.T) {
	rig.Long(t, "large tables")
	create := postgresEngine.start(t)
	for _, consumers := range []int{1, 3, 700} {
		t.Run(fmt.Sprint(consumers, " consumers"), func(t *testing.T) {
			small := pagesToPurgeInbox(t, create(t), consumers, 25_000)
			large := pagesToPurgeInbox(t, create(t), consumers, 100_000)
			t.Logf("%d and %d pages", small, large)
			require.Less(t, large, 5*small)
		})
	}
}

// pagesToPurgeInbox purges an inbox in which every hundredth row is old. The rows are stored in the
// order of their key, so that the table's pages do not outnumber those of the index.
func pagesToPurgeInbox(t *testing.T, dsn string, consumers, rows int) int {
	const pagesRead = `SELECT CAST(sum(pg_stat_get_blocks_fetched(oid) + pg_stat_get_xact_blocks_fetched(oid))
		AS bigint) FROM pg_class WHERE relname LIKE 'outbox_processed%'`
	db := (&database{engine: postgresEngine, dsn: dsn}).connect(t, outbox.Plugin{}, nil)
	rig.Exec(t, db, "ALTER TABLE outbox_processed SET (autovacuum_enabled = false)")
	rig.Exec(t, db, `INSERT INTO outbox_processed (consumer, message_id, tenant_id, processed_at)
		SELECT 'consumer' || n % ?, md5(CAST(n AS text)), '',
			CASE WHEN n % 100 = 0 THEN now() - interval '60 days' ELSE now() END
		FROM generate_series(1, ?) AS n ORDER BY 1, 2`, consumers, rows)
	rig.Exec(t, db, "ANALYZE outbox_processed")

	before := rig.Scalar[int](t, db, pagesRead)
	deleted, err := outbox.PurgeConsumed(db, month)
	require.NoError(t, err)
	require.EqualValues(t, rows/100, deleted)
	return rig.Scalar[int](t, db, pagesRead) - before
}
