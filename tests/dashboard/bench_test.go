package dashboard

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/dashboard"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

// The large week has this many records, evenly spread over 20 topics and 41 tenants.
const (
	weekRecords = 1_000_000
	weekSeconds = 7 * 24 * 60 * 60
)

// weekEngines say how each engine writes a time some seconds ago, and casts a string.
var weekEngines = []struct {
	name            string
	open            func(testing.TB) gorm.Dialector
	ago, json, uuid string
	analyze         string
}{
	{"postgres", rig.Postgres, "now() - (%s) * interval '1 second'", "CAST(%s AS jsonb)", "CAST(%s AS uuid)", "VACUUM ANALYZE"},
	{"mysql", rig.MySQL, "UTC_TIMESTAMP(6) - INTERVAL (%s) SECOND", "%s", "%s", "ANALYZE TABLE outbox"},
	{"mariadb", rig.MariaDB, "UTC_TIMESTAMP(6) - INTERVAL (%s) SECOND", "%s", "%s", "ANALYZE TABLE outbox"},
	{"sqlite", rig.SQLite, "strftime('%%Y-%%m-%%d %%H:%%M:%%f+00:00', 'now', concat(-(%s), ' seconds'))", "%s", "%s", "ANALYZE"},
}

// BenchmarkAWeek measures the pages for support.
//
//	go test -run '^$' -bench AWeek/postgres -benchtime 5x ./tests/dashboard
func BenchmarkAWeek(b *testing.B) {
	for i, engine := range weekEngines {
		b.Run(engine.name, func(b *testing.B) {
			db := rig.OpenGorm(b, engine.open(b), gorm.Config{})
			require.NoError(b, db.Use(outbox.Plugin{}))
			fillWeek(b, db, i)
			h, err := dashboard.New(db, dashboard.Options{
				Authorize: dashboard.ReadOnly, Reveal: func(*http.Request, outbox.Record) bool { return true },
			})
			require.NoError(b, err)
			at := func(ago time.Duration) string { return time.Now().Add(-ago).UTC().Format(time.RFC3339) }
			night := "&ended_from=" + at(75*time.Hour) + "&ended_to=" + at(73*time.Hour)
			yesterday := fmt.Sprint("text=", 5_000_000+weekRecords-weekRecords/7)
			for _, page := range []struct{ name, path, form, want string }{
				{"week", "/topic?topic=topic-1&last=week", "", `"buckets"`},
				{"day", "/topic?topic=topic-1&last=day", "", `"buckets"`},
				{"night", "/failures?topic=topic-1" + night, "", `"buckets"`},
				{"night of a tenant", "/failures?tenant=tenant-1" + night, "", `"buckets"`},
				{"list", "/messages?tenant=tenant-1&count=1", "", `"total"`},
				{"order by key", "/search", "words=1&" + strings.Replace(yesterday, "=5", "=6", 1), `["idempotency_key"]`},
				{"order by payload", "/search", "words=1&" + yesterday, `["payload"]`},
			} {
				b.Run(page.name, func(b *testing.B) { benchPage(b, h, page.path, page.form, page.want) })
			}
		})
	}
}

// benchPage requests a page. found is the share of the responses that have what is wanted, and
// hours-unread how much of the week a summary had not reached when its time was up.
func benchPage(b *testing.B, h http.Handler, path, form, want string) {
	method := http.MethodGet
	if form != "" {
		method = http.MethodPost
	}
	var found, partial float64
	for b.Loop() {
		r := httptest.NewRequest(method, path, strings.NewReader(form))
		r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
		r.Header.Set("Accept", "application/json")
		w := httptest.NewRecorder()
		h.ServeHTTP(w, r)
		require.Equal(b, http.StatusOK, w.Code, w.Body)
		if strings.Contains(w.Body.String(), want) {
			found++
		}
		var response struct{ Period struct{ Since time.Time } }
		require.NoError(b, json.Unmarshal(w.Body.Bytes(), &response))
		if since := response.Period.Since; !since.IsZero() {
			partial = max(partial, weekSeconds/3600-time.Since(since).Hours())
		}
	}
	b.ReportMetric(found/float64(b.N), "found")
	b.ReportMetric(partial, "hours-unread")
}

// fillWeek inserts a week of sent messages, of which 1 % were retried and 1 % have bounced, and the
// attempts of each topic in each minute.
func fillWeek(b *testing.B, db *gorm.DB, engine int) {
	e := weekEngines[engine]
	rig.Exec(b, db, "CREATE TABLE thousand (i integer)")
	var thousand []map[string]any
	for i := range 1000 {
		thousand = append(thousand, map[string]any{"i": i})
	}
	require.NoError(b, db.Table("thousand").Create(thousand).Error)
	const numbers = "(SELECT 1000 * a.i + b.i AS n FROM thousand a, thousand b WHERE a.i >= ? AND a.i < ?) AS numbers"
	then := fmt.Sprintf(e.ago, fmt.Sprintf("%d - n * %g", weekSeconds, float64(weekSeconds)/weekRecords))
	payload := `concat('{"order": ', 5000000 + n, ', "name": "Ana Lima", "total": "59.90", "currency": "EUR", ` +
		`"items": [{"sku": "A-1042", "title": "Notebook, dotted", "quantity": 2}]}')`
	history := `CASE WHEN n % 101 = 0 THEN '[{"at": "2026-01-01T00:00:00Z", "status": "pending", "category": "network", "code": "503"}]' END`
	for from := 0; from < weekRecords/1000; from += 100 {
		rig.Exec(b, db, `INSERT INTO outbox (id, tenant_id, topic, type, recipient, payload, message_id, idempotency_key,
			status, attempts, max_attempts, history, report_status, created_at, updated_at, due_at, sent_at)
			SELECT n + 1, concat('tenant-', n % 41), concat('topic-', n % 20), 'confirmation', concat('c', n, '@example.invalid'), `+
			fmt.Sprintf(e.json, payload)+", "+
			fmt.Sprintf(e.uuid, "concat('00000000-0000-4000-8000-', 100000000000 + n)")+
			`, concat('order:', 6000000 + n, ':confirmation'), 'sent', 1, 16, `+fmt.Sprintf(e.json, history)+
			`, CASE WHEN n % 103 = 0 THEN 'bounced' END`+strings.Repeat(", "+then, 4)+" FROM "+numbers+" ORDER BY n", from, from+100)
	}
	rig.Exec(b, db, `INSERT INTO outbox_minutes (minute, topic, sent, failed)
		SELECT ? - n, concat('topic-', t.i), 5, n % 2 FROM `+numbers+`, thousand t WHERE t.i < 20 AND n < ?`,
		time.Now().Unix()/60, 0, 11, weekSeconds/60)
	rig.Exec(b, db, e.analyze)
}
