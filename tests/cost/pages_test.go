package cost

import (
	"errors"
	"fmt"
	"html"
	"net/http"
	"net/http/httptest"
	"net/url"
	"regexp"
	"strings"
	"testing/synctest"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/dashboard"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

var (
	inTime   = within(dashboard.DefaultTimeout)
	twoPages = within(2 * dashboard.DefaultTimeout)

	// The statistics count up to 10,000 records of each state, and 10,000 old ones once an hour.
	statistics = upTo((factor-1)*(backlog+2*dead) + 10_000)

	// The overview and a topic's page also read the reports of the newest 100,000 records.
	overview  = upTo(statistics.rows + onePass)
	topicPage = upTo(capped(table).rows + onePass)
)

var pages = []entry{
	{"dashboard.New", bounded, func(w *world) error { return ok(dashboard.New(w.db, everything)) }},
	{"dashboard.NewFleet", bounded, func(w *world) error {
		return ok(dashboard.NewFleet(map[string]*gorm.DB{"EU": w.db}, everything))
	}},
	{"dashboard.Handler.Run", statistics, func(w *world) error {
		return w.runFor(time.Second, w.dashboard().Run)
	}},
	{"/{$}", overview, get("/")},
	{"/{$}: of a fleet", overview, func(w *world) error {
		fleet, err := dashboard.NewFleet(map[string]*gorm.DB{"EU": w.db}, everything)
		require.NoError(w.t, err)
		return ok(request(fleet, http.MethodGet, "/", ""))
	}},
	{"/lanes", statistics, get("/lanes")},
	{"/topic", topicPage, get("/topic?topic=email")},
	{"/topic: a week", topicPage, get("/topic?topic=email&last=week")},
	{"/failures: of a period", inTime, get("/failures?code=550&ended_from=" + daysAgo(3) + "&ended_to=" + daysAgo(2))},
	{"/failures: of the last hour", inTime, get("/failures?last=hour")},
	// Without a status, the page reads the dead records once more, to count the expired ones.
	{"/failures", capped(2 * dead), get("/failures")},
	{"/failures: of dead messages", capped(dead), get("/failures?status=rejected&status=failed")},
	{"/failures: of a rare cause", scans(2 * dead), get("/failures?type=rare")},
	{"/workers", inTime, get("/workers")},
	{"/release", scans(backlog), release},
	{"/operations", bounded, get("/operations")},
	{"/operations/{number}", bounded, get("/operations/1")},
	{"/operations/{number}/stop", bounded, post("/operations/1/stop", "")},
	{"/messages", bounded, get("/messages")},
	{"/messages: of a tenant", inTime, get("/messages?tenant=tenant-1")},
	{"/messages: pending", scans(reminders), get("/messages?status=pending")},
	{"/messages: processing", scans(backlog), get("/messages?status=processing")},
	{"/messages: expired", inTime, get("/messages?status=expired")},
	{"/messages: blocking", inTime, get("/messages?blocking=1")},
	{"/messages: by message ID", inTime, get("/messages?id=" + uuidPrefix + "000000000001")},
	{"/messages/{id}", bounded, func(w *world) error {
		return get(fmt.Sprint("/messages/", w.take("dead").ID))(w)
	}},
	{"/messages/{id}/reveal", bounded, func(w *world) error {
		return post(fmt.Sprint("/messages/", w.take("sent").ID, "/reveal"), "")(w)
	}},
	{"/messages/{id}/correct: a dead message", bounded, correct("dead")},
	{"/messages/{id}/correct: a sent message", bounded, correct("sent")},
	{"/search", inTime, post("/search", "text=nobody@example.invalid")},
	{"/search: for a word", inTime, post("/search", "text=48213")},
	{"/pause: a topic", bounded, form("/pause", "topic=email")},
	{"/resume: a topic", capped(backlog), form("/resume", "topic=email")},
	{"/pause: a tenant", scans(backlog), form("/pause", "topic=email&tenant=quiet")},
	{"/resume: a tenant", scans(backlog), form("/resume", "topic=email&tenant=quiet")},
	{"/rate", scans(backlog), form("/rate", "topic=email&tenant=quiet")},

	{"/redrive: by ID", bounded, bulk("/redrive", "dead", id)},
	{"/send-again: by ID", bounded, bulk("/send-again", "sent", id)},
	{"/cancel: by ID", bounded, bulk("/cancel", "scheduled", id)},
	{"/redact: by ID", bounded, bulk("/redact", "sent", id)},
	{"/purge: by ID", bounded, bulk("/purge", "sent", id)},
	{"/redrive: by message ID", twoPages, bulk("/redrive", "dead", messageID)},
	{"/send-again: by message ID", twoPages, bulk("/send-again", "sent", messageID)},
	{"/cancel: by message ID", twoPages, bulk("/cancel", "scheduled", messageID)},
	{"/redact: by message ID", twoPages, bulk("/redact", "sent", messageID)},
	{"/purge: by message ID", twoPages, bulk("/purge", "sent", messageID)},
	{"/redact: by recipient", twoPages, bulk("/redact", "sent", recipientOf)},
}

func daysAgo(n int) string { return time.Now().AddDate(0, 0, -n).UTC().Format(time.RFC3339) }

// everything lets the user do everything.
var everything = dashboard.Options{
	Authorize: func(*http.Request, dashboard.Action) error { return nil },
	Reveal:    func(*http.Request, outbox.Record) bool { return true },
}

// dashboard returns a new dashboard, which has nothing cached.
func (w *world) dashboard() *dashboard.Handler {
	h, err := dashboard.New(w.db, everything)
	require.NoError(w.t, err)
	return h
}

// request returns the response to a browser, or an error if it shows one.
func request(h http.Handler, method, target, form string) (*httptest.ResponseRecorder, error) {
	r := httptest.NewRequest(method, target, strings.NewReader(form))
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	response := httptest.NewRecorder()
	h.ServeHTTP(response, r)
	if response.Code >= http.StatusBadRequest {
		return response, fmt.Errorf("%s %s: status %d", method, target, response.Code)
	}
	return response, nil
}

func get(target string) func(*world) error {
	return func(w *world) error { return ok(request(w.dashboard(), http.MethodGet, target, "")) }
}

func post(path, form string) func(*world) error {
	return func(w *world) error { return ok(request(w.dashboard(), http.MethodPost, path, form)) }
}

// form loads a form and submits it.
func form(path, values string) func(*world) error {
	return func(w *world) error {
		return errors.Join(get(path+"?"+values)(w), post(path, values)(w))
	}
}

// correct corrects the recipient of a record in a state.
func correct(state string) func(*world) error {
	return func(w *world) error {
		r := w.take(state)
		values := "recipient=corrected@example.invalid&message_id=" + r.MessageID
		return post(fmt.Sprint("/messages/", r.ID, "/correct"), values)(w)
	}
}

// release releases the lease of a worker whose heartbeats have stopped.
func release(w *world) error {
	rig.Exec(w.t, w.db, `INSERT INTO outbox_workers
		(owner, topics_hash, topics, version, mode, started_at, seen_at, alive_until)
		VALUES ('gone', '', '["email"]', '', 'running', '2020-01-01', '2020-01-01', '2020-01-01')`)
	rig.Exec(w.t, w.db, `UPDATE outbox SET status = 'processing', attempts = 1, lease_owner = 'gone',
		lease_token = 'token', leased_until = due_at WHERE id = ?`, w.take("scheduled").ID)
	return post("/release", "owner=gone")(w)
}

// The queries that select a record.
func id(r record) string          { return fmt.Sprint("id=", r.ID) }
func messageID(r record) string   { return "id=" + r.MessageID }
func recipientOf(r record) string { return fmt.Sprint("recipient_of=", r.ID) }

// These match the hidden fields of a confirmation, and what the user must type.
var (
	field  = regexp.MustCompile(`<input type="hidden" name="(\w+)" value="([^"]*)"`)
	toType = regexp.MustCompile(`Type (\w+) to confirm`)
)

// bulk confirms an action on one old record. What counts is the cost of the two requests, but the
// action must finish as well, however long that takes.
func bulk(path, kind string, query func(record) string) func(*world) error {
	return func(w *world) error {
		slow := w.slow.on.Load()
		w.slow.stop()
		h := w.dashboard()
		if slow {
			defer w.start(h.Run)()
			synctest.Wait() // for its first statistics
			w.slow.start(w.rowsRead())
		}
		page, err := request(h, http.MethodGet, path+"?"+query(w.take(kind)), "")
		if err != nil {
			return err
		}
		form := url.Values{}
		for _, match := range field.FindAllStringSubmatch(page.Body.String(), -1) {
			form.Add(match[1], html.UnescapeString(match[2]))
		}
		if match := toType.FindStringSubmatch(page.Body.String()); match != nil {
			form.Set("typed", match[1])
		}
		if err := ok(request(h, http.MethodPost, path, form.Encode())); err != nil {
			return err
		}
		w.slow.stop()
		return w.awaitOperation()
	}
}

// awaitOperation waits for the last operation, which must change one record.
func (w *world) awaitOperation() error {
	for {
		last, err := outbox.Operations(w.db, 1)
		if err != nil || last[0].State != outbox.OperationRunning {
			return errors.Join(err, one(last[0].Done, nil))
		}
		time.Sleep(time.Second)
	}
}
