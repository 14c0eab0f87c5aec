package dashboard

import (
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/stretchr/testify/require"
)

func TestACronJobIsRedOnlyIfItMissesRuns(t *testing.T) {
	withoutHurry(t, func(t *testing.T) {
		h, db := open(t, Options{})
		runAfter := func(minutes int) string {
			for range minutes {
				enqueue(t, db, 2, outbox.Message{Topic: "email"})
				backdate(t, db, time.Minute+time.Second)
			}
			deliver(t, db, "email", "w", nil)
			return verdictOf(t, h, "/failures?last=day")
		}
		for _, minutes := range []int{5, 5, 10, 10} {
			require.Regexp(t, "^Minor trouble", runAfter(minutes))
		}
		require.Regexp(t, "^Trouble In email, .* ran late without a failed attempt", runAfter(30))
	})
}
