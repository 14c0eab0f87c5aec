package dashboard

import (
	"context"
	"net/http"
	"net/url"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/outboxtest/sqlitetest"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

// keyedActions has the status of the messages that each action takes.
var keyedActions = map[string]outbox.Status{
	"/cancel": outbox.StatusPending, "/redrive": outbox.StatusFailed, "/purge": outbox.StatusSent,
	"/redact": outbox.StatusSent, "/send-again": outbox.StatusSent,
}

// regions returns a dashboard of two empty databases.
func regions(t *testing.T, plugin outbox.Plugin) (_ *Fleet, eu, us *gorm.DB) {
	t.Helper()
	eu, us = sqlitetest.Open(t, plugin), sqlitetest.Open(t, plugin)
	f, err := NewFleet(map[string]*gorm.DB{"EU": eu, "US": us}, Options{Authorize: everything, Timeout: time.Minute})
	require.NoError(t, err)
	return f, eu, us
}

// order42 writes a message of a tenant with the keys order:42 and a status.
func order42(t *testing.T, db *gorm.DB, tenant string, status outbox.Status) {
	t.Helper()
	id := enqueue(t, db, 1, outbox.Message{
		Topic: "email", TenantID: tenant, IdempotencyKey: "order:42", OrderingKey: "order:42",
	})
	column := map[outbox.Status]string{outbox.StatusSent: "sent_at", outbox.StatusFailed: "dead_at"}[status]
	if column != "" {
		earlier := time.Now().UTC().Add(-time.Hour) // so that a purge's cutoff is always later
		exec(t, db, "UPDATE outbox SET status = ?, created_at = ?, "+column+" = ? WHERE id = ?",
			status, earlier, earlier, id)
	}
}

func operationsOf(t *testing.T, db *gorm.DB) (done []int64) {
	t.Helper()
	all, err := outbox.Operations(db, 10)
	require.NoError(t, err)
	for _, o := range all {
		done = append(done, o.Done)
	}
	return done
}

// eachKeyedAction runs a test for each action by each kind of key.
func eachKeyedAction(t *testing.T, test func(t *testing.T, path string, status outbox.Status, q url.Values)) {
	for path, status := range keyedActions {
		for _, name := range []string{"key", "ordering_key"} {
			t.Run(path[1:]+" by "+name, func(t *testing.T) {
				test(t, path, status, url.Values{name: {"order:42"}, "tab": {"0"}})
			})
		}
	}
}

func TestAFleetRefusesAKeyOfTwoTenants(t *testing.T) {
	const refusal = "Several tenants have this key; set the tenant"
	eachKeyedAction(t, func(t *testing.T, path string, status outbox.Status, q url.Values) {
		for _, second := range []string{"globex", ""} {
			f, eu, us := regions(t, outbox.Plugin{})
			order42(t, eu, "acme", status)
			earlier := preview(t, f, path, q)
			order42(t, us, second, status)

			w := request(f, http.MethodGet, path+"?"+q.Encode(), nil)
			require.Equal(t, http.StatusBadRequest, w.Code)
			require.Contains(t, w.Body.String(), refusal)
			require.Contains(t, pageText(answered(t, f, http.StatusBadRequest, path, earlier)), refusal)
			require.Empty(t, operationsOf(t, eu))

			postForm(t, f, path, preview(t, f, path, with(q, "tenant", "acme")))
			require.Equal(t, []int64{1}, operationsOf(t, eu))
			require.Empty(t, operationsOf(t, us))
		}
	})
}

func with(q url.Values, name, value string) url.Values {
	changed, _ := url.ParseQuery(q.Encode())
	changed.Set(name, value)
	return changed
}

func TestAFleetRefusesAKeyThatTwoTenantsHaveInOneDatabase(t *testing.T) {
	f, eu, us := regions(t, outbox.Plugin{})
	order42(t, eu, "acme", outbox.StatusPending)
	order42(t, eu, "globex", outbox.StatusPending)
	order42(t, us, "acme", outbox.StatusPending)
	require.Equal(t, http.StatusBadRequest, request(f, http.MethodGet, "/cancel?key=order:42", nil).Code)
}

func TestAFleetTakesAKeyOfOneTenantOrNone(t *testing.T) {
	eachKeyedAction(t, func(t *testing.T, path string, status outbox.Status, q url.Values) {
		for _, tenant := range []string{"acme", ""} {
			f, eu, us := regions(t, outbox.Plugin{})
			order42(t, eu, tenant, status)
			order42(t, us, tenant, status)
			postForm(t, f, path, preview(t, f, path, q))
			require.Equal(t, []int64{1}, operationsOf(t, eu))
			require.Equal(t, []int64{1}, operationsOf(t, us))
		}
	})
}

// As in one database, an idempotency key counts in any state, and an ordering key only among the
// selected messages.
func TestAFleetComparesTheRecordsThatOneDatabaseWould(t *testing.T) {
	f, eu, us := regions(t, outbox.Plugin{})
	order42(t, eu, "", outbox.StatusPending)
	order42(t, us, "globex", outbox.StatusSent)
	require.Equal(t, http.StatusBadRequest, request(f, http.MethodGet, "/cancel?key=order:42", nil).Code)
	require.Equal(t, "1", preview(t, f, "/cancel", url.Values{"ordering_key": {"order:42"}}).Get("count"))
}

func TestAFleetTakesTheCopiesThatARouteMadeForAnotherTenant(t *testing.T) {
	route := func(_ *gorm.DB, m outbox.Message) ([]outbox.Message, error) {
		audit := m
		audit.TenantID = "audit"
		return []outbox.Message{m, audit}, nil
	}
	for _, name := range []string{"key", "ordering_key"} {
		f, eu, us := regions(t, outbox.Plugin{Route: route})
		order42(t, eu, "acme", outbox.StatusSent) // only its copy is left to cancel
		order42(t, us, "acme", outbox.StatusPending)
		postForm(t, f, "/cancel", preview(t, f, "/cancel", url.Values{name: {"order:42"}}))
		require.Equal(t, []int64{1}, operationsOf(t, eu))
		require.Equal(t, []int64{2}, operationsOf(t, us))
	}
}

// occupy keeps a database from answering until the returned function is called.
func occupy(t *testing.T, db *gorm.DB) (release func()) {
	t.Helper()
	pool, err := db.DB()
	require.NoError(t, err)
	pool.SetMaxOpenConns(1)
	conn, err := pool.Conn(context.Background())
	require.NoError(t, err)
	return func() { require.NoError(t, conn.Close()) }
}

func TestAKeyOfATenantIsRefusedWhileADatabaseDoesNotAnswer(t *testing.T) {
	withoutHurry(t, func(t *testing.T) {
		f, eu, us := regions(t, outbox.Plugin{})
		order42(t, eu, "acme", outbox.StatusPending)
		form := preview(t, f, "/cancel", url.Values{"key": {"order:42"}})
		defer occupy(t, us)()

		const refusal = "another tenant may have this key in US, which could not be checked. Set the tenant"
		w := request(f, http.MethodGet, "/cancel?key=order:42", nil)
		require.Equal(t, http.StatusServiceUnavailable, w.Code)
		require.Contains(t, w.Body.String(), refusal)
		require.Contains(t, pageText(answered(t, f, http.StatusServiceUnavailable, "/cancel", form)), refusal)
		require.Empty(t, operationsOf(t, eu))

		postForm(t, f, "/cancel", with(form, "tenant", "acme"))
		require.Equal(t, []int64{1}, operationsOf(t, eu))
	})
}

func TestAKeyWithoutATenantIsTakenWhileADatabaseDoesNotAnswer(t *testing.T) {
	withoutHurry(t, func(t *testing.T) {
		f, eu, us := regions(t, outbox.Plugin{})
		order42(t, eu, "", outbox.StatusPending)
		order42(t, us, "", outbox.StatusPending)
		form := preview(t, f, "/cancel", url.Values{"key": {"order:42"}})
		release := occupy(t, us)

		require.Regexp(t, "US is not included.*Cancel 1 message", pageText(get(t, f, "/cancel?key=order:42")))
		text := pageText(answered(t, f, http.StatusServiceUnavailable, "/cancel", form))
		require.Regexp(t, "US is not included.*The change is incomplete It has finished or is under way in EU", text)
		release()
		require.Equal(t, []int64{1}, operationsOf(t, eu))
		require.Empty(t, operationsOf(t, us))
	})
}
