package dashboard

import (
	"fmt"
	"math/rand/v2"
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

// BenchmarkSummaries measures how long a person waits for a whole summary, among a million records
// of 30 days. That is the quick page and, if it is partial, the request that continues it.
//
//	go test -run '^$' -bench Summaries/postgres -benchtime 3x -timeout 0 ./tests/dashboard
func BenchmarkSummaries(b *testing.B) {
	for i, engine := range weekEngines {
		b.Run(engine.name, func(b *testing.B) {
			db := rig.OpenGorm(b, engine.open(b), gorm.Config{})
			require.NoError(b, db.Use(outbox.Plugin{}))
			fillForSummaries(b, db, i)
			h, err := dashboard.New(db, dashboard.Options{Authorize: dashboard.ReadOnly})
			require.NoError(b, err)
			at := func(ago time.Duration) string { return time.Now().Add(-ago).UTC().Format(time.RFC3339) }
			night := "ended_from=" + at(20*time.Hour) + "&ended_to=" + at(10*time.Hour)
			for _, page := range [][2]string{
				{"week of a topic", "/topic?topic=email&last=week"},
				{"week", "/failures?ended_from=" + at(7*24*time.Hour)},
				{"night", "/failures?" + night},
				{"night of a tenant", "/failures?tenant=tenant-1&" + night},
				{"tenant", "/failures?tenant=tenant-1"},
			} {
				b.Run(page[0], func(b *testing.B) { benchSummary(b, h, page[1]) })
			}
		})
	}
}

// benchSummary requests a summary as the script does. whole is the share of the summaries that are
// complete in the end, and first-ms is the time until the quick page.
func benchSummary(b *testing.B, h http.Handler, path string) {
	get := func(path string) string {
		w := httptest.NewRecorder()
		h.ServeHTTP(w, httptest.NewRequest(http.MethodGet, path, nil))
		require.Equal(b, http.StatusOK, w.Code, w.Body)
		return w.Body.String()
	}
	var whole float64
	var first time.Duration
	for b.Loop() {
		began := time.Now()
		page := get(path)
		first += time.Since(began)
		if strings.Contains(page, "data-auto") {
			page = get(path + "&long=1")
		}
		if !strings.Contains(page, `<p class="warn">`) {
			whole++
		}
	}
	b.ReportMetric(whole/float64(b.N), "whole")
	b.ReportMetric(float64(first.Milliseconds())/float64(b.N), "first-ms")
}

// fillForSummaries inserts a million sent messages of 30 days and 40 tenants, with payloads of 0.3
// to 3 KB. Two thirds are emails. About 1 % each were retried, have bounced and have a failure
// report.
func fillForSummaries(b *testing.B, db *gorm.DB, engine int) {
	const records, seconds = 1_000_000, 30 * 24 * 60 * 60
	e := weekEngines[engine]
	rig.Exec(b, db, "CREATE TABLE thousand (i integer)")
	var thousand []map[string]any
	for i := range 1000 {
		thousand = append(thousand, map[string]any{"i": i})
	}
	require.NoError(b, db.Table("thousand").Create(thousand).Error)
	r, letters := rand.New(rand.NewPCG(1, 1)), make([]byte, 3000)
	for i := range letters {
		letters[i] = "etaoin shrdlu"[r.IntN(13)]
	}
	const numbers = "(SELECT 1000 * a.i + b.i AS n FROM thousand a, thousand b WHERE a.i >= ? AND a.i < ?) AS numbers"
	then := fmt.Sprintf(e.ago, fmt.Sprintf("%d - n * %g", seconds, float64(seconds)/records))
	payload := `concat('{"text": "', substr('` + string(letters) + `', 1, 300 + n * 37 % 2700), '"}')`
	history := `CASE WHEN n % 101 = 0 THEN '[{"at": "2026-01-01T00:00:00Z", "status": "pending", "category": "network"}]' END`
	for from := 0; from < records/1000; from += 50 {
		rig.Exec(b, db, `INSERT INTO outbox (id, tenant_id, topic, type, recipient, payload, message_id,
			status, attempts, max_attempts, history, report_status, created_at, updated_at, due_at, sent_at)
			SELECT n + 1, concat('tenant-', n % 40), CASE WHEN n % 3 = 0 THEN 'webhook' ELSE 'email' END,
			'confirmation', concat('c', n, '@example.invalid'), `+fmt.Sprintf(e.json, payload)+", "+
			fmt.Sprintf(e.uuid, "concat('00000000-0000-4000-8000-', 100000000000 + n)")+
			", 'sent', 1, 16, "+fmt.Sprintf(e.json, history)+
			", CASE n % 103 WHEN 0 THEN 'bounced' WHEN 1 THEN 'failed' END"+
			strings.Repeat(", "+then, 4)+" FROM "+numbers+" ORDER BY n", from, from+50)
	}
	rig.Exec(b, db, `INSERT INTO outbox_minutes (minute, topic, sent, failed)
		SELECT ? - n, 'email', 15, 0 FROM `+numbers+` WHERE n < ?`, time.Now().Unix()/60, 0, 12, 8*24*60)
	rig.Exec(b, db, e.analyze)
}
