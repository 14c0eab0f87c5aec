package dashboard

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/outboxtest/sqlitetest"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/stretchr/testify/require"
	"golang.org/x/net/html"
	"gorm.io/gorm"
)

// everything is an Authorize that allows all actions.
func everything(*http.Request, Action) error { return nil }

// open returns a dashboard of an empty outbox. Without Authorize, everything is allowed.
func open(t testing.TB, o Options) (*Handler, *gorm.DB) {
	t.Helper()
	db := sqlitetest.Open(t)
	if o.Authorize == nil {
		o.Authorize = everything
	}
	if o.Timeout == 0 {
		o.Timeout = time.Minute // under the race detector, a busy machine can exceed the default
	}
	h, err := New(db, o)
	require.NoError(t, err)
	return h, db
}

// withoutHurry runs a test on a clock that stands still, so that no search, summary or count runs
// out of time. The clock moves only when everything waits.
func withoutHurry(t *testing.T, test func(t *testing.T)) {
	now := time.Now()
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(now))
		test(t)
	})
}

// request sends a request to a handler. Each pair of headers is a name and a value.
func request(
	h http.Handler, method, target string, form url.Values, headers ...string,
) *httptest.ResponseRecorder {
	r := httptest.NewRequest(method, target, strings.NewReader(form.Encode()))
	if method == http.MethodPost {
		r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	}
	for pair := range slices.Chunk(headers, 2) {
		r.Header.Set(pair[0], pair[1])
	}
	w := httptest.NewRecorder()
	h.ServeHTTP(w, r)
	return w
}

// get returns the parsed page at a path.
func get(t testing.TB, h http.Handler, path string) *html.Node {
	t.Helper()
	w := request(h, http.MethodGet, path, nil)
	require.Equal(t, http.StatusOK, w.Code, "%s: %s", path, w.Body)
	page, err := html.Parse(w.Body)
	require.NoError(t, err)
	return page
}

// getJSON decodes the JSON of a path.
func getJSON(t testing.TB, h http.Handler, path string) map[string]any {
	t.Helper()
	w := request(h, http.MethodGet, path, nil, "Accept", "application/json")
	require.Equal(t, http.StatusOK, w.Code, "%s: %s", path, w.Body)
	return decode(t, w)
}

// decode returns a JSON answer.
func decode(t testing.TB, w *httptest.ResponseRecorder) (answer map[string]any) {
	t.Helper()
	require.Equal(t, "application/json", w.Header().Get("Content-Type"))
	require.NoError(t, json.Unmarshal(w.Body.Bytes(), &answer))
	return answer
}

func keys(m any) []string { return slices.Sorted(maps.Keys(m.(map[string]any))) }

// attribute returns the value of an attribute, or "".
func attribute(n *html.Node, name string) string {
	for _, a := range n.Attr {
		if a.Key == name {
			return a.Val
		}
	}
	return ""
}

// text returns the text of a page as a browser shows it, with single spaces.
func pageText(page *html.Node) string {
	var all strings.Builder
	for n := range page.Descendants() {
		if n.Type == html.TextNode {
			all.WriteString(n.Data)
		}
	}
	return strings.Join(strings.Fields(all.String()), " ")
}

// enqueue writes n messages like m, and returns the id of the last one.
func enqueue(t testing.TB, db *gorm.DB, n int, m outbox.Message) (last int64) {
	t.Helper()
	require.NoError(t, db.Transaction(func(tx *gorm.DB) error {
		receipts, err := outbox.EnqueueAll(tx, slices.Repeat([]outbox.Message{m}, n))
		last = receipts[n-1].ID
		return err
	}))
	return last
}

// deliver sends the due messages of a topic. Each attempt ends with err.
func deliver(t testing.TB, db *gorm.DB, topic, owner string, err error) {
	t.Helper()
	p, wrong := outbox.NewProcessor(db, outbox.ProcessorConfig{
		Owner: owner,
		Transports: map[string]outbox.Transport{topic: outbox.TransportFunc(
			func(context.Context, outbox.Delivery) (string, error) { return "re_1", err },
		)},
	})
	require.NoError(t, wrong)
	require.Zero(t, p.ProcessAll(context.Background()).Errors)
}

// seed writes messages in every state and a pause. All texts of a message contain mark. It returns
// the id of a rejected one.
func seed(t testing.TB, db *gorm.DB, mark string) int64 {
	t.Helper()
	m := outbox.Message{
		Topic: mark, Type: mark, TenantID: mark, OrderingKey: mark, Recipient: "private " + mark,
		Payload: map[string]string{"private": mark}, Headers: map[string]string{"private": mark},
		IdempotencyKey: mark,
	}
	rejected := enqueue(t, db, 1, m)
	deliver(t, db, mark, mark, policy.Failure{Category: policy.CategoryNumber, Code: mark})
	m.IdempotencyKey, m.OrderingKey = "", ""
	enqueue(t, db, 2, m)
	deliver(t, db, mark, mark, nil)
	enqueue(t, db, 2, m)
	deliver(t, db, mark, mark, policy.Failure{Category: policy.Category(mark), Code: mark})
	enqueue(t, db, 3, m)
	lane := outbox.Lane{Topic: mark}
	require.NoError(t, outbox.Pause(db, lane, outbox.PauseOptions{Note: mark}))
	lane.TenantID = mark
	require.NoError(t, outbox.Pause(db, lane, outbox.PauseOptions{Note: mark}))
	return rejected
}

// pages returns the paths of all pages, for a record and with a query.
func pages(h *Handler, id int64, q url.Values) (paths []string) {
	for path, m := range h.routes() {
		if m.get == nil || strings.HasPrefix(path, "/assets/") || strings.HasPrefix(path, "/messages/{id}/") {
			continue
		}
		if _, err := h.options.Plugin.GetOperation(h.db, 1); err != nil && strings.Contains(path, "{number}") {
			continue
		}
		if len(filterQuery(q)) == 0 && (path == "/redact" || path == "/send-again") { // they need a filter
			paths = append(paths, fmt.Sprintf("%s?id=%d", path, id))
			continue
		}
		if path == "/purge" { // it needs a time in JSON
			paths = append(paths, path+"?ended_to=2100-01-01T00:00:00Z&"+q.Encode())
			continue
		}
		path = strings.NewReplacer("{$}", "", "{id}", fmt.Sprint(id), "{number}", "1").Replace(path)
		paths = append(paths, path+"?"+q.Encode())
	}
	slices.Sort(paths)
	return paths
}

func itoa(id int64) string { return strconv.FormatInt(id, 10) }
