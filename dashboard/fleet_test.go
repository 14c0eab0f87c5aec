package dashboard

import (
	"errors"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/outboxtest/sqlitetest"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/stretchr/testify/require"
	"golang.org/x/net/html"
	"gorm.io/gorm"
)

// shard is a name with everything that a path or a page could take amiss.
const shard = `db:3306/shop:-80 <b>~%?#{ü}`

// openFleet returns a dashboard of two databases, with three rejected messages in the first and one
// in the second.
func openFleet(t *testing.T, authorize func(*http.Request, Action) error) (_ *Fleet, eu, other *gorm.DB) {
	t.Helper()
	eu, other = sqlitetest.Open(t), sqlitetest.Open(t)
	bounce(t, eu, 3)
	bounce(t, other, 1)
	f, err := NewFleet(map[string]*gorm.DB{"EU": eu, shard: other}, Options{Authorize: authorize})
	require.NoError(t, err)
	return f, eu, other
}

func bounce(t *testing.T, db *gorm.DB, n int) {
	t.Helper()
	enqueue(t, db, n, outbox.Message{Topic: "email", Recipient: "private"})
	deliver(t, db, "email", "w", policy.Failure{Category: policy.CategoryNumber, Code: "550"})
}

func withStatus(t *testing.T, db *gorm.DB, status outbox.Status) int {
	t.Helper()
	n, err := outbox.Count(db, outbox.Filter{Statuses: []outbox.Status{status}})
	require.NoError(t, err)
	return int(n)
}

func hiddenFields(page *html.Node) url.Values {
	form := url.Values{}
	for n := range page.Descendants() {
		if attribute(n, "type") == "hidden" {
			form.Add(attribute(n, "name"), attribute(n, "value"))
		}
	}
	return form
}

func TestEveryLinkOfAFleetLeadsToAPage(t *testing.T) {
	f, _, other := openFleet(t, everything)
	seed(t, other, "sms")
	mux := http.NewServeMux()
	mux.Handle("/admin/outbox/", f)
	seen := map[string]bool{}
	var visit func(*url.URL)
	visit = func(at *url.URL) {
		if seen[at.Path] || strings.Contains(at.Path, "/assets/") {
			return
		}
		seen[at.Path] = true
		page := get(t, mux, at.RequestURI())
		for n := range page.Descendants() {
			require.False(t, n.Type == html.ElementNode && n.Data == "b", "%s shows a name as HTML", at)
			link, err := at.Parse(attribute(n, "href"))
			require.NoError(t, err)
			visit(link)
		}
	}
	visit(&url.URL{Path: "/admin/outbox/"})
	for _, path := range []string{"redrive", "resume", "databases/EU/messages/3", databasePath(shard) + "/messages/1"} {
		require.Contains(t, seen, "/admin/outbox/"+path)
	}
}

func TestAFleetSaysWhereRecordsAre(t *testing.T) {
	withoutHurry(t, func(t *testing.T) {
		f, _, other := openFleet(t, everything)
		text := pageText(get(t, f, "/failures"))
		require.Contains(t, text, "4 messages, 1 cause")
		require.Contains(t, text, "3 in EU · 1 in "+shard)

		id := enqueue(t, other, 1, outbox.Message{Topic: "email", IdempotencyKey: "order-7"})
		found := request(f, http.MethodPost, "/search", url.Values{"text": {"order-7"}}).Body.String()
		path := databasePath(shard) + "/messages/" + itoa(id)
		require.Contains(t, html.UnescapeString(found), path)
		require.NotContains(t, found, "EU/messages/")
		require.Contains(t, pageText(get(t, f, "/"+path)), "Database "+shard)

		first := getJSON(t, f, "/messages")["databases"].([]any)[0].(map[string]any)
		require.Equal(t, "EU", first["database"])
		require.Len(t, first["result"].(map[string]any)["records"], 3)
		require.Equal(t, http.StatusBadRequest, request(f, http.MethodGet, "/messages?id=x", nil).Code)
	})
}

func TestAFleetPausesAndResumesAllDatabases(t *testing.T) {
	f, eu, other := openFleet(t, everything)
	for i, path := range []string{"/pause", "/resume"} {
		w := request(f, http.MethodPost, path, url.Values{"topic": {"email"}})
		require.Equal(t, http.StatusSeeOther, w.Code)
		for _, db := range []*gorm.DB{eu, other} {
			held, err := outbox.Lanes(db)
			require.NoError(t, err)
			require.Len(t, held, 1-i)
		}
	}
	require.Contains(t, pageText(get(t, f, "/databases/EU/pause")), "This applies only to EU")
}

func TestAFleetRedrivesWhatWasCountedAtOneRate(t *testing.T) {
	f, eu, other := openFleet(t, everything)
	form := hiddenFields(get(t, f, "/redrive?code=550"))
	require.Equal(t, "4", form.Get("count"))
	bounce(t, other, 2)
	form.Set("rate", "8")
	require.Equal(t, http.StatusSeeOther, request(f, http.MethodPost, "/redrive", form).Code)
	for db, counted := range map[*gorm.DB]int{eu: 3, other: 1} {
		require.Equal(t, counted, withStatus(t, db, outbox.StatusPending))
		done, err := outbox.Operations(db, 1)
		require.NoError(t, err)
		require.EqualValues(t, 2*counted, done[0].Rate)
	}
}

func TestAFleetChangesNothingThatWasNotConfirmed(t *testing.T) {
	f, eu, other := openFleet(t, everything)
	for name, change := range map[string]url.Values{
		"a lower sum":              {"count": {"3"}},
		"a sum not typed":          {"count": {"1200"}, "count:EU": {"600"}, "count:" + shard: {"600"}},
		"no count for each":        {"count:EU": nil, "count:" + shard: nil},
		"no time for one":          {"until:EU": nil},
		"a tenant that is no text": {"tenant": {"\xff"}},
		"an id":                    {"id": {"1"}},
		"a negative rate":          {"rate": {"-1"}},
	} {
		form := hiddenFields(get(t, f, "/redrive"))
		for field, values := range change {
			form[field] = values
		}
		require.Equal(t, http.StatusBadRequest, request(f, http.MethodPost, "/redrive", form).Code, name)
	}
	require.Zero(t, withStatus(t, eu, outbox.StatusPending)+withStatus(t, other, outbox.StatusPending))
	require.Contains(t, pageText(get(t, f, "/purge")), "There is nothing to do", "young records stay")
}

func TestAFleetNamesADatabaseThatFails(t *testing.T) {
	f, eu, other := openFleet(t, everything)
	pool, err := eu.DB()
	require.NoError(t, err)
	require.NoError(t, pool.Close())
	for _, path := range []string{"/", "/messages", "/failures", "/lanes", "/operations", "/redrive"} {
		require.Contains(t, pageText(get(t, f, path)), "EU is not included", path)
	}
	w := request(f, http.MethodPost, "/pause", url.Values{"topic": {"email"}})
	require.Equal(t, http.StatusServiceUnavailable, w.Code)
	require.Contains(t, w.Body.String(), "The change is incomplete")
	require.Contains(t, w.Body.String(), "It has finished or is under way in")
	held, err := outbox.Lanes(other)
	require.NoError(t, err)
	require.Len(t, held, 1)
}

func TestAFleetSaysThatABulkActionIsIncomplete(t *testing.T) {
	faults := map[string]func(*testing.T, *gorm.DB){
		"closed": func(t *testing.T, db *gorm.DB) {
			pool, err := db.DB()
			require.NoError(t, err)
			require.NoError(t, pool.Close())
		},
		"read-only": func(t *testing.T, db *gorm.DB) {
			for _, write := range []string{"INSERT", "UPDATE", "DELETE"} {
				exec(t, db, "CREATE TRIGGER no_"+write+" BEFORE "+write+" ON outbox BEGIN SELECT RAISE(ABORT, 'no'); END")
			}
		},
	}
	for name, fault := range faults {
		for _, path := range []string{"/redrive", "/send-again", "/cancel", "/redact", "/purge"} {
			t.Run(name+path, func(t *testing.T) {
				f, eu, other := openFleet(t, everything)
				for _, db := range []*gorm.DB{eu, other} {
					enqueue(t, db, 1, outbox.Message{Topic: "email"})
					deliver(t, db, "email", "w", nil)
					enqueue(t, db, 1, outbox.Message{Topic: "email"})
				}
				form := preview(t, f, path, url.Values{"topic": {"email"}})
				fault(t, eu)
				text := pageText(answered(t, f, http.StatusServiceUnavailable, path, form))
				require.Regexp(t, "EU is not included.*The change is incomplete It has finished or is under way in db:3306", text)
				done, err := outbox.Operations(other, 1)
				require.NoError(t, err)
				require.Equal(t, form.Get("count:"+shard), itoa(done[0].Done))

				w := request(f, http.MethodPost, path, form, "Accept", "application/json")
				require.Equal(t, http.StatusServiceUnavailable, w.Code)
				failed := decode(t, w)["databases"].([]any)[0].(map[string]any)
				require.NotEmpty(t, failed["error"])
				require.Nil(t, failed["result"])
			})
		}
	}
}

func TestAFleetGuardsEveryRoute(t *testing.T) {
	closed, _, _ := openFleet(t, func(*http.Request, Action) error { return errors.New("no") })
	open, _, _ := openFleet(t, everything)
	for path, m := range open.routes() {
		if strings.HasPrefix(path, "/assets/") {
			continue
		}
		for _, prefix := range []string{"", "/databases/EU"} {
			path := prefix + strings.TrimSuffix(path, "{$}")
			require.Equal(t, http.StatusForbidden, request(closed, http.MethodGet, path, nil).Code, path)
			if m.post != nil {
				require.Equal(t, http.StatusForbidden, request(closed, http.MethodPost, path, nil).Code, path)
				w := request(open, http.MethodPost, path, nil, "Sec-Fetch-Site", "cross-site")
				require.Equal(t, http.StatusForbidden, w.Code, path)
			}
		}
	}
}

func TestNewFleetRefusesWhatItCannotShow(t *testing.T) {
	db := sqlitetest.Open(t)
	for _, dbs := range []map[string]*gorm.DB{nil, {"": db}, {"..": db}} {
		_, err := NewFleet(dbs, Options{Authorize: ReadOnly})
		require.ErrorIs(t, err, outbox.ErrInvalid)
	}
	_, err := NewFleet(map[string]*gorm.DB{"EU": db, "US": nil}, Options{Authorize: ReadOnly})
	require.ErrorContains(t, err, `database "US"`)
}

// One tenant's messages are usually all in one database.
func TestABulkActionIsIncompleteIfItFailsWhereverItHasMessages(t *testing.T) {
	t.Run("the only one is down", func(t *testing.T) {
		f, eu, _ := openFleet(t, everything)
		enqueue(t, eu, 2, outbox.Message{Topic: "sms"})
		form := preview(t, f, "/cancel", url.Values{"topic": {"sms"}})
		pool, err := eu.DB()
		require.NoError(t, err)
		require.NoError(t, pool.Close())

		text := pageText(answered(t, f, http.StatusServiceUnavailable, "/cancel", form))
		require.Regexp(t, "EU is not included.*The change is incomplete Repeat it", text)
	})
	t.Run("both refuse to write", func(t *testing.T) {
		f, eu, other := openFleet(t, everything)
		for i, db := range []*gorm.DB{eu, other} {
			enqueue(t, db, 2+i, outbox.Message{Topic: "sms"})
			exec(t, db, "CREATE TRIGGER no_update BEFORE UPDATE ON outbox BEGIN SELECT RAISE(ABORT, 'no'); END")
		}
		form := preview(t, f, "/cancel", url.Values{"topic": {"sms"}})

		w := request(f, http.MethodPost, "/cancel", form, "Accept", "application/json")
		require.Equal(t, http.StatusServiceUnavailable, w.Code)
		databases := decode(t, w)["databases"].([]any)
		require.Contains(t, databases[0].(map[string]any)["error"], "0 of 2 messages")
		require.Contains(t, databases[1].(map[string]any)["error"], "0 of 3 messages")
	})
}

func TestABulkActionIsIncompleteIfADatabaseWasDownAtItsConfirmation(t *testing.T) {
	withoutHurry(t, func(t *testing.T) {
		f, eu, us := regions(t, outbox.Plugin{})
		enqueue(t, eu, 6, outbox.Message{Topic: "email"})
		enqueue(t, us, 7, outbox.Message{Topic: "email"})
		postForm(t, f, "/pause", url.Values{"topic": {"email"}})
		release := occupy(t, us)
		form := preview(t, f, "/cancel", url.Values{"topic": {"email"}})
		release()

		text := pageText(answered(t, f, http.StatusServiceUnavailable, "/cancel", form))
		require.Regexp(t, "US is not included.*The change is incomplete It has finished or is under way in EU", text)
		require.NotContains(t, text, "Resume")
		require.Equal(t, 6, withStatus(t, eu, outbox.StatusCancelled))
		require.Equal(t, 7, withStatus(t, us, outbox.StatusPending))

		// EU now has nothing to cancel, which is no error.
		postForm(t, f, "/cancel", preview(t, f, "/cancel", url.Values{"topic": {"email"}}))
		require.Equal(t, 7, withStatus(t, us, outbox.StatusCancelled))
	})
}

func TestAScriptMayPostTheCountsOfSomeDatabases(t *testing.T) {
	f, eu, other := openFleet(t, everything)
	until := preview(t, f, "/redrive", url.Values{}).Get("until:EU")
	form := url.Values{"count": {"3"}, "count:EU": {"3"}, "until:EU": {until}, "more:" + shard: {"1"}}
	w := request(f, http.MethodPost, "/redrive", form, "Accept", "application/json")
	require.Equal(t, http.StatusOK, w.Code, w.Body)
	require.Len(t, decode(t, w)["databases"], 1)
	require.Equal(t, 3, withStatus(t, eu, outbox.StatusPending))
	require.Zero(t, withStatus(t, other, outbox.StatusPending))
}
