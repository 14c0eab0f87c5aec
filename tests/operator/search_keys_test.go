package operator

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/driver/postgres"
	"gorm.io/gorm"
)

// inVirtualTime runs a test on each engine, with a clock that stands still during queries.
func inVirtualTime(t *testing.T, plugin outbox.Plugin, test func(t *testing.T, db *gorm.DB)) {
	for name, dialector := range map[string]func(testing.TB) gorm.Dialector{
		"postgres": rig.Postgres, "mysql": rig.MySQL, "mariadb": rig.MariaDB, "sqlite": rig.SQLite,
	} {
		t.Run(name, func(t *testing.T) {
			d, now := dialector(t), time.Now()
			synctest.Test(t, func(t *testing.T) {
				time.Sleep(time.Until(now))
				db := rig.OpenGorm(t, d, gorm.Config{})
				require.NoError(t, db.Use(plugin))
				test(t, db)
			})
		})
	}
}

// stoppingEarly returns a search whose scan runs out of time after the newest records. It enqueues
// these, and lets a day pass. Examining their payloads takes a second.
func stoppingEarly(t *testing.T, db *gorm.DB, text string, f outbox.Filter) outbox.SearchOptions {
	newer := outbox.Message{Topic: "email", TenantID: cmp.Or(f.TenantID, "1")}
	rig.Enqueue(t, db, slices.Repeat([]outbox.Message{newer}, 250)...)
	newer.Payload = text
	rig.Enqueue(t, db, newer)
	time.Sleep(25 * time.Hour)
	return outbox.SearchOptions{
		Text: text, Filter: f, Words: true, Payloads: true,
		Allow: func(outbox.Record) bool {
			time.Sleep(time.Second)
			return false
		},
	}
}

func idsOf(records []outbox.Record) (ids []int64) {
	for _, r := range records {
		ids = append(ids, r.ID)
	}
	return ids
}

// Every key has the word, so a range that is skipped or read twice shows. The tenants are smaller
// and larger than the first ranges.
func TestTheFirstPageHasOldKeysOfEveryTenant(t *testing.T) {
	inVirtualTime(t, outbox.Plugin{}, func(t *testing.T, db *gorm.DB) {
		var want []int64
		for i, keys := range []int{1, 99, 1, 850, 2, 40} {
			var messages []outbox.Message
			for n := range keys {
				key := fmt.Sprintf("Order:48213:%d", n)
				messages = append(messages, rig.Keyed("paid", strings.Repeat("t", i), key))
			}
			for _, receipt := range rig.Enqueue(t, db, messages...) {
				want = append(want, receipt.ID)
			}
		}
		slices.Reverse(want)
		rig.Enqueue(t, db, rig.Keyed("paid", "t", "order:482130"), rig.Mail("paid"))
		o := stoppingEarly(t, db, "order:48213", outbox.Filter{Limit: 1000})
		first, err := outbox.Search(db, o)
		require.NoError(t, err)
		require.Equal(t, want, idsOf(first.Records))
		require.Equal(t, []string{"idempotency_key"}, first.Matches[want[0]])
		require.Greater(t, first.Next.ID, want[0], "the scan goes on where it stopped")
		require.NotZero(t, first.Since)
		require.Zero(t, first.Oldest)

		o.After = first.Next
		rest, err := outbox.Search(db, o)
		require.NoError(t, err)
		require.Equal(t, want, idsOf(rest.Records))
		require.Zero(t, rest.Next)
		require.WithinDuration(t, rig.Records(t, db)[0].CreatedAt, rest.Oldest, 0)
	})
}

// As a number, 10 comes after 9. As the text that the walk reads, it would come before.
func TestOldKeysAreFoundWithNumbersAsTenants(t *testing.T) {
	plugin := outbox.Plugin{Tenant: outbox.TenantColumn{Name: "tenant", Type: "bigint"}}
	inVirtualTime(t, plugin, func(t *testing.T, db *gorm.DB) {
		var messages []outbox.Message
		for n := range 990 {
			messages = append(messages, rig.Keyed("paid", fmt.Sprint(1+n%11), fmt.Sprint("order:48213:", n)))
		}
		rig.Enqueue(t, db, messages...)
		found, err := outbox.Search(db, stoppingEarly(t, db, "48213", outbox.Filter{Limit: 1000}))
		require.NoError(t, err)
		require.Len(t, found.Records, len(messages))
		require.Greater(t, found.Next.ID, found.Records[0].ID)
	})
}

func TestOtherKeysDoNotCrowdOutThoseOfTheFilter(t *testing.T) {
	inVirtualTime(t, outbox.Plugin{}, func(t *testing.T, db *gorm.DB) {
		var others []outbox.Message
		for n := range 300 {
			otherTopic := rig.Keyed("paid", "globex", fmt.Sprint("a:48213:", n))
			otherTopic.Topic = "sms"
			others = append(others, otherTopic,
				rig.Keyed("paid", "acme", fmt.Sprint("a:48213:", n)),
				rig.Keyed("paid", "globex", fmt.Sprint("a:148213:", n)))
		}
		rig.Enqueue(t, db, others...)
		own := rig.Enqueue(t, db, rig.Keyed("paid", "globex", "order:48213"))[0].ID
		f := outbox.Filter{Topic: "email", TenantID: "globex", Limit: 2}
		found, err := outbox.Search(db, stoppingEarly(t, db, "#48213", f))
		require.NoError(t, err)
		require.Equal(t, []int64{own}, idsOf(found.Records))
		require.Greater(t, found.Next.ID, own)

		found, err = outbox.Search(db, stoppingEarly(t, db, "48213", outbox.Filter{Limit: 2}))
		require.NoError(t, err)
		require.Len(t, found.Records, 2)
	})
}

// A view makes one payload in the second step of the scan take longer than the context allows.
func TestASlowStepEndsASearchWithWhatItHasFound(t *testing.T) {
	rig.Long(t, "a timeout")
	dsn := rig.CreateDatabase(t)
	db := withOutbox(t, postgres.Open(dsn))
	rig.Enqueue(t, db, slices.Repeat([]outbox.Message{rig.Mail("paid")}, 300)...)
	newest := rig.Enqueue(t, db, outbox.Message{Topic: "email", Payload: "gift"})[0].ID
	rig.Exec(t, db, "ALTER TABLE outbox RENAME TO records")
	rig.Exec(t, db, `CREATE FUNCTION slowly(id bigint, payload jsonb) RETURNS jsonb LANGUAGE plpgsql STABLE
		AS 'BEGIN IF id = 7 THEN PERFORM pg_sleep(600); END IF; RETURN payload; END'`)
	columns := rig.Scalar[string](t, db, `SELECT string_agg(quote_ident(column_name), ', ')
		FROM information_schema.columns WHERE table_name = 'records' AND column_name <> 'payload'`)
	rig.Exec(t, db, "CREATE VIEW outbox AS SELECT slowly(id, payload) AS payload, "+columns+" FROM records")

	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
	defer cancel()
	found, err := outbox.Search(db.WithContext(ctx), outbox.SearchOptions{Text: "gift", Payloads: true})
	require.NoError(t, err)
	require.Equal(t, []int64{newest}, idsOf(found.Records))
	require.Greater(t, found.Next.ID, int64(7))
	require.NotZero(t, found.Since)
}
