package dashboard

import (
	"fmt"
	"html"
	"net/http"
	"net/http/httptest"
	"net/url"
	"regexp"
	"strings"
	"testing"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/dashboard"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

// The month has a million records of 40 tenants. Two in five have an idempotency key, and each
// customer has 20 messages.
const (
	monthRecords   = 1_000_000
	monthSeconds   = 30 * 24 * 60 * 60
	monthCustomers = 50_000
)

// BenchmarkSearchingAMonth measures how long a person waits for a search that continues by itself.
// requests counts those of one search.
//
//	go test -run '^$' -bench SearchingAMonth/postgres -benchtime 3x ./tests/dashboard
func BenchmarkSearchingAMonth(b *testing.B) {
	for i, engine := range weekEngines {
		b.Run(engine.name, func(b *testing.B) {
			db := rig.OpenGorm(b, engine.open(b), gorm.Config{})
			require.NoError(b, db.Use(outbox.Plugin{}))
			fillMonth(b, db, i)
			h, err := dashboard.New(db, dashboard.Options{
				Authorize: dashboard.ReadOnly, Reveal: func(*http.Request, outbox.Record) bool { return true },
			})
			require.NoError(b, err)
			for _, s := range []struct{ name, text, until string }{
				// The order is 30 days old, and its key is near the end of the index.
				{"order in a key", "6000036", "order:6000036:confirmation"},
				{"all messages to an address", "c17@example.invalid", "20 messages match."},
				{"number in all payloads", "5000017", "The search is complete."},
			} {
				b.Run(s.name, func(b *testing.B) {
					requests := 0
					for b.Loop() {
						requests += searchUntil(b, h, s.text, s.until)
					}
					b.ReportMetric(float64(requests)/float64(b.N), "requests")
				})
			}
		})
	}
}

var (
	continuingForm = regexp.MustCompile(`(?s)<form class="continue"[^>]* data-auto.*?</form>`)
	hiddenField    = regexp.MustCompile(`name="([^"]*)" value="([^"]*)"`)
)

// searchUntil continues a search as live.js does, until the page has a text.
func searchUntil(b *testing.B, h http.Handler, text, until string) (requests int) {
	for form := (url.Values{"text": {text}}); ; {
		r := httptest.NewRequest(http.MethodPost, "/search", strings.NewReader(form.Encode()))
		r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
		w := httptest.NewRecorder()
		h.ServeHTTP(w, r)
		require.Equal(b, http.StatusOK, w.Code)
		if requests++; strings.Contains(w.Body.String(), until) {
			return requests
		}
		clear(form)
		for _, field := range hiddenField.FindAllStringSubmatch(continuingForm.FindString(w.Body.String()), -1) {
			form.Set(field[1], html.UnescapeString(field[2]))
		}
		require.NotEmpty(b, form, "the search has stopped")
	}
}

// fillMonth inserts a month of sent messages. Most payloads have 0.3 to 1 KB, and a tenth has 3 KB.
func fillMonth(b *testing.B, db *gorm.DB, engine int) {
	e := weekEngines[engine]
	rig.Exec(b, db, "CREATE TABLE thousand (i integer, items text)")
	var thousand []map[string]any
	for i := range 1000 {
		size := 200 + i*7%800
		if i%10 == 0 {
			size = 2900
		}
		items := `{"sku": "A-1", "title": "Gift wrap"}`
		for n := i; len(items) < size; n = (n*31 + 7) % 9973 {
			items += fmt.Sprintf(`, {"sku": "A-%d", "title": "Notebook %x, dotted", "price": %d.90}`, n, n*n, n%80)
		}
		thousand = append(thousand, map[string]any{"i": i, "items": items})
	}
	require.NoError(b, db.Table("thousand").Create(thousand).Error)
	const numbers = "(SELECT 1000 * a.i + b.i AS n, b.items FROM thousand a, thousand b WHERE a.i >= ? AND a.i < ?) AS numbers"
	then := fmt.Sprintf(e.ago, fmt.Sprintf("%d - n * %g", monthSeconds, float64(monthSeconds)/monthRecords))
	payload := `concat('{"order": ', 5000000 + n, ', "name": "Ana Lima", "currency": "EUR", "items": [', items, ']}')`
	for from := 0; from < monthRecords/1000; from += 50 {
		rig.Exec(b, db, `INSERT INTO outbox (id, tenant_id, topic, type, recipient, payload, message_id, idempotency_key,
			status, attempts, max_attempts, created_at, updated_at, due_at, sent_at)
			SELECT n + 1, concat('tenant-', 10 + n % 40), 'email', 'confirmation', `+
			fmt.Sprintf("concat('c', n %% %d, '@example.invalid'), ", monthCustomers)+
			fmt.Sprintf(e.json, payload)+", "+
			fmt.Sprintf(e.uuid, "concat('00000000-0000-4000-8000-', 100000000000 + n)")+
			`, CASE WHEN n % 5 < 2 THEN concat('order:', 6000000 + n, ':confirmation') END, 'sent', 1, 16`+
			strings.Repeat(", "+then, 4)+" FROM "+numbers+" ORDER BY n", from, from+50)
	}
	rig.Exec(b, db, e.analyze)
}
