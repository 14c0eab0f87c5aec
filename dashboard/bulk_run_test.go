package dashboard

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"maps"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/internal/dbconn"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

// errTest is the error of transports that reject a message.
var errTest = policy.Failure{Category: policy.CategoryTemplate, Code: "unknown_field"}

// preview opens a confirmation page and returns the form that it contains. For a purge, it chooses
// records of any age.
func preview(t testing.TB, h http.Handler, path string, q url.Values) url.Values {
	t.Helper()
	if path == "/purge" {
		q = maps.Clone(q)
		q.Set("tab", "0") // any age
	}
	form := url.Values{}
	for n := range get(t, h, path+"?"+q.Encode()).Descendants() {
		if n.Data == "input" && attribute(n, "name") != "typed" {
			form.Add(attribute(n, "name"), attribute(n, "value"))
		}
	}
	return form
}

// passLimit returns when the database's clock has reached the form's time limit, so that the action
// skips whatever happens next. SQLite's clock counts milliseconds, and a test can do a lot in one.
// It does not sleep, because virtual time does not move that clock.
func passLimit(t testing.TB, db *gorm.DB, form url.Values) {
	t.Helper()
	until, err := time.Parse(time.RFC3339Nano, form.Get("until"))
	require.NoError(t, err)
	now, err := outbox.Plugin{}.Now(db)
	require.NoError(t, err)
	require.LessOrEqual(t, until.Sub(now), time.Millisecond, "the limit lies in the future")
	for now.Before(until) {
		now, err = outbox.Plugin{}.Now(db)
		require.NoError(t, err)
	}
}

// reject enqueues n messages to the topic email and lets a transport reject them.
func reject(t testing.TB, db *gorm.DB, n int) (last int64) {
	t.Helper()
	last = enqueue(t, db, n, outbox.Message{Topic: "email"})
	deliver(t, db, "email", "worker", errTest)
	return last
}

// fill writes n rejected messages without deliveries, which takes less time.
func fill(t testing.TB, db *gorm.DB, n int) {
	t.Helper()
	enqueue(t, db, n, outbox.Message{Topic: "email"})
	rejected := map[string]any{"status": outbox.StatusRejected, "dead_at": gorm.Expr("created_at")}
	require.NoError(t, db.Table("outbox").Where("true").Updates(rejected).Error)
}

// statuses counts the records by status.
func statuses(t testing.TB, db *gorm.DB) map[outbox.Status]int {
	t.Helper()
	var all []outbox.Status
	require.NoError(t, db.Table("outbox").Pluck("status", &all).Error)
	counts := map[outbox.Status]int{}
	for _, s := range all {
		counts[s]++
	}
	return counts
}

// The action needs an upper bound in time, or it would reach messages that arrived after the
// confirmation page.
func TestAnActionChangesWhatItsPageCounted(t *testing.T) {
	var log bytes.Buffer
	h, db := open(t, Options{
		Actor:  func(*http.Request) string { return "ana" },
		Logger: slog.New(slog.NewTextHandler(&log, nil)),
	})
	first := reject(t, db, 3)
	q := url.Values{"topic": {"email"}, "category": {"template"}}
	form := preview(t, h, "/redrive", q)
	require.Equal(t, "3", form.Get("count"))
	passLimit(t, db, form)

	// In the meantime, a colleague redrives one of them, and others fail.
	_, err := outbox.Redrive(db, outbox.RedriveOptions{Filter: outbox.Filter{IDs: []int64{first}}})
	require.NoError(t, err)
	reject(t, db, 4)
	w := request(h, http.MethodPost, "/redrive", form)
	require.Equal(t, http.StatusSeeOther, w.Code, w.Body)
	require.Equal(t, "./operations/1", w.Header().Get("Location"))
	require.Equal(t, map[outbox.Status]int{"pending": 2, "rejected": 5}, statuses(t, db))
	require.Contains(t, pageText(get(t, h, "/operations/1")),
		"2 of 3 messages have become pending again. The others changed in the meantime.")
	require.Contains(t, log.String(), "actor=ana action=redrive topic=email")
	require.Contains(t, log.String(), `filter="category=template&topic=email" count=3`)
	require.Contains(t, log.String(), "state=finished done=2")

	form = preview(t, h, "/cancel", url.Values{"topic": {"email"}})
	enqueue(t, db, 1, outbox.Message{Topic: "email"})
	require.Equal(t, http.StatusSeeOther, request(h, http.MethodPost, "/cancel", form).Code)
	require.Equal(t, map[outbox.Status]int{"pending": 1, "cancelled": 2, "rejected": 5}, statuses(t, db))

	form = preview(t, h, "/purge", url.Values{"status": {"rejected"}})
	reject(t, db, 1)
	require.Equal(t, http.StatusSeeOther, request(h, http.MethodPost, "/purge", form).Code)
	require.Equal(t, map[outbox.Status]int{"cancelled": 2, "rejected": 2}, statuses(t, db))
}

// Several processes serve the dashboard behind one address, so the next request may reach another.
func TestAllProcessesKnowTheOperations(t *testing.T) {
	h, db := open(t, Options{Actor: func(*http.Request) string { return "ana" }})
	other, err := New(db, Options{Authorize: everything})
	require.NoError(t, err)
	reject(t, db, 2)
	form := preview(t, h, "/redrive", url.Values{"topic": {"email"}})
	require.Equal(t, http.StatusSeeOther, request(h, http.MethodPost, "/redrive", form).Code)
	require.Contains(t, pageText(get(t, other, "/operations/1")), "2 of 2 messages have become pending again")
	require.Contains(t, pageText(get(t, other, "/operations")), "Topic: email Finished 2 of 2")

	// Without the right to record an operation, the work goes on.
	require.NoError(t, db.Migrator().DropTable("outbox_operations"))
	reject(t, db, 3)
	form = preview(t, h, "/purge", url.Values{"topic": {"email"}, "with_dead": {"1"}})
	require.Equal(t, http.StatusSeeOther, request(h, http.MethodPost, "/purge", form).Code)
	require.Contains(t, pageText(get(t, h, "/operations/0")), "messages have been deleted")
}

// Unless the user chooses otherwise, a purge leaves what has just ended. A script always chooses.
func TestAPurgeAsksForAnAge(t *testing.T) {
	h, db := open(t, Options{})
	last := reject(t, db, 3)
	old := map[string]any{"created_at": "2026-01-31 15:04:05.000+00:00", "dead_at": "2026-01-31 15:04:05.000+00:00"}
	require.NoError(t, db.Table("outbox").Where("id = ?", last-2).Updates(old).Error)
	page := pageText(get(t, h, "/purge?status=rejected"))
	require.Contains(t, page, "Purge 1 message ")
	require.Contains(t, page, "frees the idempotency keys")
	require.EqualValues(t, 3, getJSON(t, h, "/purge?status=rejected&ended_to=2999-01-01T00:00")["count"])
	require.Contains(t, pageText(get(t, h, "/purge?id="+itoa(last))), "Purge 1 message ")
	require.Contains(t, pageText(get(t, h, "/purge?found="+itoa(last)+"&found="+itoa(last-1))), "Purge 2 messages ")
}

func TestAnActionOnTickedMessages(t *testing.T) {
	h, db := open(t, Options{})
	last := reject(t, db, 5)
	q := url.Values{"topic": {"email"}, "id": {itoa(last), itoa(last - 2)}}
	form := preview(t, h, "/purge", q)
	require.Equal(t, q["id"], form["id"])
	require.Equal(t, http.StatusSeeOther, request(h, http.MethodPost, "/purge", form).Code)
	require.Equal(t, map[outbox.Status]int{"rejected": 3}, statuses(t, db))
	text := pageText(get(t, h, "/purge?"+q.Encode()))
	require.Contains(t, text, "There is nothing to do")

	// A dead message can be cancelled by its ID.
	q.Set("id", itoa(last-1))
	require.Equal(t, http.StatusSeeOther, request(h, http.MethodPost, "/cancel", preview(t, h, "/cancel", q)).Code)
	require.Equal(t, map[outbox.Status]int{"rejected": 2, "cancelled": 1}, statuses(t, db))
	require.Contains(t, pageText(get(t, h, "/operations/2")), "The message has been cancelled.")
}

func TestManyMessagesNeedATypedNumber(t *testing.T) {
	withoutHurry(t, func(t *testing.T) {
		h, db := open(t, Options{})
		fill(t, db, typeAbove+1)
		page := get(t, h, "/redrive")
		require.Contains(t, pageText(page), "Type 1001 to confirm")
		require.Contains(t, pageText(page), "Over 10 min, 1.67/s")
		form := preview(t, h, "/redrive", nil)
		for _, typed := range []string{"", "1000", "10,01"} {
			form.Set("typed", typed)
			w := request(h, http.MethodPost, "/redrive", form)
			require.Equal(t, http.StatusBadRequest, w.Code)
			require.Contains(t, w.Body.String(), "Nothing was changed, because 1001 was not typed in.")
		}
		form.Set("typed", "1001")
		form.Set("rate", "20")
		w := request(h, http.MethodPost, "/redrive", form, "Accept", "application/json")
		require.Equal(t, http.StatusOK, w.Code, w.Body)
		require.Contains(t, w.Body.String(), `"state":"finished","done":1001,"count":1001,"rate":20`)
		stats, err := outbox.Stats(db)
		require.NoError(t, err)
		require.Greater(t, stats[0].Scheduled, int64(900), "the rate spreads them")
	})
}

func TestACountThatTakesTooLong(t *testing.T) {
	withoutHurry(t, func(t *testing.T) {
		h, db := open(t, Options{Timeout: 500 * time.Millisecond})
		enqueue(t, db, 3, outbox.Message{Topic: "email"})
		hang := 0 // the query that does not end in time
		wait := func(tx *gorm.DB) {
			if hang--; hang == 0 {
				<-tx.Statement.Context.Done()
			}
		}
		require.NoError(t, dbconn.Session(t.Context(), db).Callback().Query().Before("gorm:query").Register("hang", wait))
		hang = 2 // after the messages without ordering keys
		page := pageText(get(t, h, "/cancel"))
		require.Contains(t, page, "Cancel more than 3 messages")
		require.Contains(t, page, "Type 3 to confirm")
		hang = 2
		form := preview(t, h, "/cancel", nil)
		require.Equal(t, http.StatusBadRequest, request(h, http.MethodPost, "/cancel", form).Code)
		passLimit(t, db, form)
		enqueue(t, db, 1, outbox.Message{Topic: "email"})
		form.Set("typed", "3")
		require.Equal(t, http.StatusSeeOther, request(h, http.MethodPost, "/cancel", form).Code)
		require.Equal(t, map[outbox.Status]int{"cancelled": 3, "pending": 1}, statuses(t, db))
	})
}

func TestACountThatFindsNothingInTime(t *testing.T) {
	withoutHurry(t, func(t *testing.T) {
		h, db := open(t, Options{Timeout: 500 * time.Millisecond})
		enqueue(t, db, 3, outbox.Message{Topic: "email"})
		hang := true
		wait := func(tx *gorm.DB) {
			if hang && tx.Statement.Table == "outbox" {
				<-tx.Statement.Context.Done()
			}
		}
		require.NoError(t, dbconn.Session(t.Context(), db).Callback().Query().Before("gorm:query").Register("hang", wait))
		script := request(h, http.MethodGet, "/redact?topic=email", nil, "Accept", "application/json")
		require.Equal(t, http.StatusServiceUnavailable, script.Code, "a count of zero would mislead it")

		page := get(t, h, "/redact?topic=email")
		require.Contains(t, pageText(page), "Delete the content of all matching messages")
		require.Contains(t, pageText(page), "this dashboard stops it after 20 seconds")
		hang = false
		form := hiddenFields(page)
		form.Set("typed", "0")
		require.Equal(t, http.StatusBadRequest, request(h, http.MethodPost, "/redact", form).Code)
		form.Set("typed", "all")
		require.Equal(t, http.StatusSeeOther, request(h, http.MethodPost, "/redact", form).Code)
		require.Equal(t, map[outbox.Status]int{"cancelled": 3}, statuses(t, db))
		require.Contains(t, pageText(get(t, h, "/operations/1")),
			"3 messages have been redacted. Any that were in flight still have their content")
	})
}

// gate holds a purge after its first chunk until it is opened.
func gate(t *testing.T, db *gorm.DB) (reached, open chan struct{}) {
	reached, open = make(chan struct{}), make(chan struct{})
	deletions := 0
	require.NoError(t, dbconn.Session(t.Context(), db).Callback().Delete().Before("gorm:delete").Register("gate", func(tx *gorm.DB) {
		if tx.Statement.Table != "outbox" {
			return
		}
		if deletions++; deletions == 2 {
			close(reached)
			<-open
		}
	}))
	return reached, open
}

func TestAnOperationCanBeFollowedAndStopped(t *testing.T) {
	h, db := open(t, Options{})
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	ended := make(chan error, 1)
	go func() { ended <- h.Run(ctx) }()
	require.Eventually(t, func() bool {
		h.operations.mu.Lock()
		defer h.operations.mu.Unlock()
		return h.operations.base != nil
	}, waitLimit, tick)
	fill(t, db, 2500)
	form := preview(t, h, "/purge", url.Values{"topic": {"email"}, "with_dead": {"1"}})
	form.Set("typed", "2500")
	reached, open := gate(t, db)
	require.Equal(t, http.StatusSeeOther, request(h, http.MethodPost, "/purge", form).Code)
	<-reached

	require.Contains(t, pageText(get(t, h, "/operations/1")), "1,000 of 2,500 messages have been deleted.")
	require.Equal(t, []string{"operations"}, keys(getJSON(t, h, "/operations")))
	second := request(h, http.MethodPost, "/purge", form)
	require.Equal(t, http.StatusConflict, second.Code)
	require.Contains(t, second.Body.String(), "operation 1 (purge) is still running")

	w := request(h, http.MethodPost, "/operations/1/stop", nil)
	require.Equal(t, "../../operations/1", w.Header().Get("Location"))
	close(open)
	require.Eventually(t, func() bool {
		return getJSON(t, h, "/operations/1")["state"] == "stopped"
	}, waitLimit, tick)
	require.Equal(t, map[outbox.Status]int{"rejected": 500}, statuses(t, db), "the current chunk finishes")
	text := pageText(get(t, h, "/operations/1"))
	require.Contains(t, text, "2,000 of 2,500 messages have been deleted. The rest is unchanged.")
	require.Contains(t, text, "Purge the rest…")

	// Run ends the operations that it performs.
	cancel()
	require.NoError(t, <-ended)
	form = preview(t, h, "/purge", url.Values{"topic": {"email"}, "with_dead": {"1"}})
	require.Equal(t, http.StatusSeeOther, request(h, http.MethodPost, "/purge", form).Code)
	require.Empty(t, statuses(t, db), "without Run, the request does the work")
}

func TestAnActionIsAuthorizedByItsOwnFilter(t *testing.T) {
	var asked []Action
	h, db := open(t, Options{Authorize: func(_ *http.Request, a Action) error {
		asked = append(asked, a)
		if a.TenantID != "acme" {
			return errors.New("you work for acme")
		}
		return nil
	}})
	id := enqueue(t, db, 1, outbox.Message{Topic: "email", TenantID: "acme"})
	other := enqueue(t, db, 1, outbox.Message{Topic: "email", TenantID: "other"})
	form := preview(t, h, "/cancel", url.Values{"id": {itoa(id)}, "tenant": {"acme"}})
	asked = nil
	for _, change := range []url.Values{{"tenant": {"other"}}, {"tenant": nil}, {"tenant": {"", "other"}}} {
		changed := url.Values{"id": {itoa(other)}, "until": form["until"], "count": form["count"], "tenant": change["tenant"]}
		require.Equal(t, http.StatusForbidden, request(h, http.MethodPost, "/cancel", changed).Code)
	}
	require.Equal(t, Action{Verb: Cancel, TenantID: "other"}, asked[0])
	form["id"] = []string{itoa(other)}
	require.Equal(t, http.StatusSeeOther, request(h, http.MethodPost, "/cancel", form).Code)
	require.Equal(t, map[outbox.Status]int{"pending": 2}, statuses(t, db), "the id belongs to another tenant")
	require.Equal(t, http.StatusOK, request(h, http.MethodGet, "/operations/1", nil).Code)
	for _, path := range []string{"/operations", "/operations/2"} {
		require.Equal(t, http.StatusForbidden, request(h, http.MethodGet, path, nil).Code, path)
	}
	require.Equal(t, http.StatusForbidden, request(h, http.MethodPost, "/operations/2/stop", nil).Code)
}

func TestBadFormsChangeNothing(t *testing.T) {
	h, db := open(t, Options{})
	reject(t, db, 2)
	before := statuses(t, db)
	good := preview(t, h, "/redrive", nil)
	for name, values := range map[string][]string{
		"count": {"", "0", "-1", "1e3", "99999999999999999999", "x"}, "until": {"", "now", "2026-01-01"},
		"rate": {"-1", "NaN", "Inf", "1e9", "fast"}, "id": {"-1", "x", "1,2"}, "status": {"sent", "x"},
		"ended_to": {"x"}, "topic": {strings.Repeat("x", 201), "\x00"},
	} {
		for _, value := range values {
			form := url.Values{}
			for n, v := range good {
				form[n] = v
			}
			form.Set(name, value)
			w := request(h, http.MethodPost, "/redrive", form)
			require.Equal(t, http.StatusBadRequest, w.Code, "%s=%s: %s", name, value, w.Body)
		}
	}
	w := request(h, http.MethodPost, "/purge", url.Values{"x": {strings.Repeat("x", maxForm)}})
	require.Equal(t, http.StatusBadRequest, w.Code)
	require.Equal(t, before, statuses(t, db))
}

const (
	waitLimit = 30 * time.Second
	tick      = 5 * time.Millisecond
)

// The list offers actions on everything that it has, so it must have only the operation's messages.
func TestTheLinkToTheMessagesOfAnOperation(t *testing.T) {
	h, db := open(t, Options{})
	invoice := outbox.Message{Topic: "email", Type: "invoice"}
	enqueue(t, db, 1, invoice)
	deliver(t, db, "email", "", nil)
	enqueue(t, db, 3, invoice)
	deliver(t, db, "email", "", policy.Failure{Category: policy.CategoryRejected, Code: "550"})
	require.NoError(t, db.Exec("UPDATE outbox SET status = 'cancelled' WHERE id = 2").Error)
	backdate(t, db, time.Minute)
	for _, c := range []struct {
		path   string
		query  url.Values
		listed []string
	}{
		{"/redrive", url.Values{"topic": {"email"}, "code": {"550"}, "status": {"rejected"}}, nil},
		{"/cancel", url.Values{"type": {"invoice"}, "status": {"pending"}}, []string{"4", "3"}},
		{"/send-again", url.Values{"topic": {"email"}}, []string{"1"}},
		{"/purge", url.Values{"topic": {"email"}}, nil},
	} {
		result := postForm(t, h, c.path, preview(t, h, c.path, c.query))
		if c.listed == nil {
			require.NotContains(t, pageText(get(t, h, result)), "Show the messages", c.path)
			continue
		}
		v := visit(t, h, result)
		v.press("Show the messages")
		require.Equal(t, c.listed, listed(v.root), c.path)
	}
}

func TestARefusedOperationIsForgotten(t *testing.T) {
	h, db := open(t, Options{})
	reject(t, db, 2)
	for _, rate := range []string{"NaN", "-1"} {
		form := preview(t, h, "/redrive", url.Values{"topic": {"email"}})
		form.Set("rate", rate)
		w := request(h, http.MethodPost, "/redrive", form)
		require.Equal(t, http.StatusBadRequest, w.Code)
		require.Contains(t, w.Body.String(), "Rate")
		require.Empty(t, getJSON(t, h, "/operations")["operations"])
	}
}

func TestAViewerCannotStopAnOperation(t *testing.T) {
	authorize := everything
	h, db := open(t, Options{Authorize: func(r *http.Request, a Action) error { return authorize(r, a) }})
	reject(t, db, 1)
	form := preview(t, h, "/redrive", url.Values{"topic": {"email"}})
	require.Equal(t, http.StatusSeeOther, request(h, http.MethodPost, "/redrive", form).Code)
	authorize = ReadOnly
	require.Equal(t, http.StatusOK, request(h, http.MethodGet, "/operations/1", nil).Code)
	require.Equal(t, http.StatusForbidden, request(h, http.MethodPost, "/operations/1/stop", nil).Code)
}
