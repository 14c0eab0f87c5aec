package dashboard

import (
	"errors"
	"net/http"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

func putInFlight(t *testing.T, db *gorm.DB, id int64) {
	t.Helper()
	require.NoError(t, db.Exec(`UPDATE outbox SET status = 'processing', attempts = attempts + 1, lease_token = 't',
		lease_owner = 'w', leased_until = ? WHERE id = ?`, time.Now().Add(time.Hour).UTC(), id).Error)
}

func TestAnActionOnAListTakesTheStatusesToWhichItApplies(t *testing.T) {
	for _, c := range []struct{ action, query, status, result string }{
		{"/redrive", "status=pending&status=processing", "pending", "2 of 2 messages have become due"},
		{"/cancel", "status=pending&status=processing", "pending", "3 of 3 messages have been cancelled. An attempt"},
		{"/redrive", "status=rejected&status=expired", "rejected", "3 of 3 messages have become pending"},
		{"/cancel", "status=pending&status=sent", "pending", "3 of 3 messages have been cancelled. An attempt"},
		{"/purge", "status=pending&status=expired&ended_to=2999-01-01T00:00&tab=0", "expired", "The message has been deleted"},
	} {
		withoutHurry(t, func(t *testing.T) {
			h, db := open(t, Options{})
			require.NoError(t, db.Exec("UPDATE outbox SET status = 'expired' WHERE id = ?", reject(t, db, 4)).Error)
			last := enqueue(t, db, 3, outbox.Message{Topic: "sms"})
			deliver(t, db, "sms", "w", errors.New("unavailable"))
			putInFlight(t, db, last) // a cancellation counts it, because its worker may hand it back

			path := c.action + "?" + c.query
			script := request(h, http.MethodGet, path, nil, "Accept", "application/json")
			require.Equal(t, http.StatusBadRequest, script.Code, path)

			form := hiddenFields(get(t, h, path))
			require.Equal(t, []string{c.status}, form["status"], path)
			require.Contains(t, pageText(get(t, h, postForm(t, h, c.action, form))), c.result)
		})
	}
}

// Without its statuses, such a filter would select other messages.
func TestAnActionThatAppliesToNoStatusOfItsFilterIsRefused(t *testing.T) {
	h, _ := open(t, Options{})
	for _, path := range []string{
		"/redrive?status=expired", "/cancel?status=processing&status=", "/purge?status=pending",
		"/redrive?status=failed&status=rejcted",
	} {
		require.Equal(t, http.StatusBadRequest, request(h, http.MethodGet, path, nil).Code, path)
	}
}

// A Fleet offers its actions even for an empty list. A wrong time zone can put the start ahead.
func TestAPeriodThatStartsInTheFutureHasNothingToDo(t *testing.T) {
	fleet, eu, _ := openFleet(t, everything)
	enqueue(t, eu, 1, sale)
	for _, action := range []string{
		"/cancel?status=pending&from=", "/redrive?status=pending&from=", "/redrive?status=failed&ended_from=",
	} {
		require.Contains(t, pageText(get(t, fleet, action+"2999-01-01T00:00:00Z")), "There is nothing to do")
	}
}
