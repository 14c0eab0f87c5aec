package dashboard

import (
	"net/http"
	"net/url"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

// finish writes four sent messages and two rejected ones.
func finish(t *testing.T, db *gorm.DB, age time.Duration) {
	enqueue(t, db, 4, sale)
	deliver(t, db, sale.Topic, "w", nil)
	reject(t, db, 2)
	backdate(t, db, age)
}

func TestAPurgeKeepsDeadMessagesUnlessTheyAreChosen(t *testing.T) {
	withoutHurry(t, func(t *testing.T) {
		h, db := open(t, Options{})
		finish(t, db, 2*purgeAge)
		v := visit(t, h, "/messages")
		v.press("Purge all…")
		require.Regexp(t, `Purge 4 messages .*Sent4 Kept, .*: 2 rejected`, pageText(v.root))
		v.press("Include them", "Over 7 d")
		require.Regexp(t, `Purge 6 messages .*Sent4 ?Rejected2 This includes failed`, pageText(v.root))
		v.press("Keep them", "Purge")
		require.Equal(t, map[outbox.Status]int{"rejected": 2}, statuses(t, db))

		v = visit(t, h, "/purge")
		require.Contains(t, pageText(v.root), "Only failed or rejected messages match")
		v.press("Include them", "Purge")
		require.Empty(t, statuses(t, db))
	})
}

func TestAFleetsPurgeCountsByStatus(t *testing.T) {
	withoutHurry(t, func(t *testing.T) {
		dbs := map[string]*gorm.DB{}
		for _, name := range []string{"EU", "US"} {
			_, dbs[name] = open(t, Options{})
			finish(t, dbs[name], time.Hour)
		}
		fleet, err := NewFleet(dbs, Options{Authorize: everything})
		require.NoError(t, err)
		v := visit(t, fleet, "/purge?topic=email")
		v.press("Any age")
		require.Regexp(t, `Sent8 Kept, .*: 4 rejected`, pageText(v.root))
		v.press("Include them")
		require.Regexp(t, `Sent8 ?Rejected4`, pageText(v.root))
		v.press("Purge")
		require.Empty(t, statuses(t, dbs["US"]))
	})
}

func TestABrowsedPeriodIsNoAge(t *testing.T) {
	withoutHurry(t, func(t *testing.T) {
		h, db := open(t, Options{})
		finish(t, db, 4*time.Minute)
		reject(t, db, 1) // after the period
		v := visit(t, h, "/messages?status=rejected&status=failed&ended_to="+iso(time.Now().Add(-time.Minute)))
		v.press("Purge all…")
		require.Contains(t, pageText(v.root), "nothing to do No message that could be purged finished over 30 d ago.")
		v.press("Any age", "Purge")
		require.Equal(t, map[outbox.Status]int{"sent": 4, "rejected": 1}, statuses(t, db))
	})
}

func TestAScriptsPurgeNeedsATimeOrIDs(t *testing.T) {
	withoutHurry(t, func(t *testing.T) {
		h, db := open(t, Options{})
		fleet, err := NewFleet(map[string]*gorm.DB{"EU": db}, Options{Authorize: everything})
		require.NoError(t, err)
		finish(t, db, time.Hour)
		now := iso(time.Now())
		form := url.Values{"topic": {"email"}, "count": {"6"}, "until": {now}, "count:EU": {"6"}, "until:EU": {now}}
		for _, site := range []http.Handler{h, fleet} {
			for method, path := range map[string]string{http.MethodGet: "/purge?topic=email", http.MethodPost: "/purge"} {
				w := request(site, method, path, form, "Accept", "application/json")
				require.Equal(t, http.StatusBadRequest, w.Code)
				require.Contains(t, decode(t, w)["error"], "A purge needs ended_to")
			}
		}
		require.EqualValues(t, 2, getJSON(t, h, "/purge?id=1&id=6")["count"])
		require.Equal(t, []any{map[string]any{"status": "rejected", "count": 2.0, "more": false}},
			getJSON(t, h, "/purge?ended_to="+now)["kept"])
		form.Set("ended_to", now)
		require.Equal(t, http.StatusOK, request(h, http.MethodPost, "/purge", form, "Accept", "application/json").Code)
		require.Equal(t, map[outbox.Status]int{"rejected": 2}, statuses(t, db))
	})
}

func TestARefusedPurgeReturnsWithItsMessages(t *testing.T) {
	withoutHurry(t, func(t *testing.T) {
		h, db := open(t, Options{})
		fleet, err := NewFleet(map[string]*gorm.DB{"EU": db}, Options{Authorize: everything})
		require.NoError(t, err)
		finish(t, db, 2*purgeAge)
		fill(t, db, 1100)
		backdate(t, db, time.Hour) // the database's clock does not stand still
		for _, site := range []http.Handler{h, fleet} {
			form := hiddenFields(get(t, site, "/purge?tab=0&with_dead=1"))
			form.Set("typed", "110")
			page := refusedPage(t, site, http.MethodPost, "/purge", form)
			require.Regexp(t, "Purge 1,106 messages Nothing was changed.* Type 1106 to confirm", pageText(page))
			require.Subset(t, hiddenFields(page), only(form, "count", "ended_to", "status"))
		}
	})
}

func TestAPurgeAdvisesAShorterAgeOnlyIfThatHelps(t *testing.T) {
	withoutHurry(t, func(t *testing.T) {
		h, db := open(t, Options{})
		enqueue(t, db, 1, outbox.Message{Topic: "email", OrderingKey: "order:7"})
		exec(t, db, "UPDATE outbox SET status = 'failed', dead_at = created_at, blocks_key = true")
		backdate(t, db, 2*purgeAge)
		for _, path := range []string{"/purge?blocking=1", "/purge?status=failed", "/purge"} {
			page := pageText(get(t, h, path))
			require.Contains(t, page, "blocks its ordering key", path)
			require.NotContains(t, page, "shorter age", path)
		}
		reject(t, db, 1)
		require.Contains(t, pageText(get(t, h, "/purge")), "Choose a shorter age")
	})
}
