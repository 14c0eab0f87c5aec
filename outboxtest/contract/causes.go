package contract

import (
	"fmt"
	"slices"
	"testing"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/outboxtest"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

// checkFailuresByCause has more dead records than the store reads at once, and more tenants than
// the result has.
func checkFailuresByCause(t *testing.T, db *gorm.DB) {
	install(t, db)
	var messages []outbox.Message
	for round := range 15 { // tenant n has n messages
		for n := 15; n > round; n-- {
			messages = append(messages, ofTenant(fmt.Sprint("tenant-", n), 1)...)
		}
	}
	var largest []outbox.TenantCount
	for n := int64(15); n > 5; n-- {
		largest = append(largest, outbox.TenantCount{TenantID: fmt.Sprint("tenant-", n), Count: n})
	}
	check := func(f outbox.Filter, groups func(*gorm.DB, outbox.Filter) ([]outbox.FailureGroup, error)) {
		t.Helper()
		want, err := groups(db, f)
		require.NoError(t, err)
		got, err := outbox.FailuresByCause(db, f)
		require.NoError(t, err)
		require.Len(t, got, len(want))
		for i := range want {
			require.NotZero(t, got[i].SampleID)
			want[i].SampleID = got[i].SampleID // any of the newest will do
			require.Equal(t, want[i], got[i].FailureGroup)
		}
		require.Equal(t, f.Limit > 0, got[0].Capped)
		if f.Limit == 0 {
			require.Equal(t, largest, got[0].Tenants)
		}
	}
	fail := func(category policy.Category, code string) {
		failure := outboxtest.Fail(policy.Failure{Category: category, Code: code})
		recorder := outboxtest.NewRecorder(slices.Repeat([]outboxtest.Result{failure}, len(messages))...)
		for once(t, db, configure(recorder)).Claimed > 0 {
		}
	}
	enqueue(t, db, messages...)
	fail(policy.CategoryNumber, "550")
	enqueue(t, db, ofTenant("acme", 2)...)
	fail(policy.CategoryTemplate, "")
	enqueue(t, db, messages...)
	fail(policy.CategoryUnknown, "")
	for _, limit := range []int{0, 110} {
		check(outbox.Filter{All: true, Limit: limit}, outbox.Failures)
		check(outbox.Filter{Statuses: []outbox.Status{outbox.StatusPending}, Limit: limit}, outbox.Failing)
	}
	_, err := outbox.FailuresByCause(db, outbox.Filter{Statuses: []outbox.Status{outbox.StatusSent}})
	require.ErrorIs(t, err, outbox.ErrInvalid)
}
