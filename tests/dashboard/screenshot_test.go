//go:build screenshot

package dashboard

import (
	"bytes"
	"cmp"
	"image"
	"image/color"
	"image/draw"
	"image/png"
	"maps"
	"math"
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/chromedp/chromedp"
	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/dashboard"
	"github.com/gorm-outbox/outbox/tests/internal/browser"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

// TestScreenshot makes the screenshots of the README and the docs; see `make screenshot`.
func TestScreenshot(t *testing.T) {
	rig.Long(t, "a browser")
	t.Parallel()
	r := rig.New(t)
	urls, done := make(chan string), make(chan struct{})
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		defer close(urls)
		synctest.Test(t, func(t *testing.T) { serveHistory(t, *r, urls, done) })
	}()
	defer func() { <-ended }()
	defer close(done)
	page := chromium.Open(t)
	page.Resize(1200, 760, chromedp.EmulateScale(2))
	url := <-urls
	require.NotEmpty(t, url)
	for _, picture := range []struct{ path, name, hide string }{
		{"/", "dashboard", "#none"},
		{"/topic?topic=email&last=day", "dashboard-topic", "#topic, #period, #history > section, #history > .foot"},
		{"/failures?topic=email&last=day&long=1", "dashboard-failures", ".chips"},
		{"/redrive?topic=webhook&status=pending", "dashboard-retry", "#none"},
	} {
		page.Visit(url + picture.path)
		page.Settle()
		// Inter looks like the fonts of common systems, which a server does not have.
		browser.Eval[string](page, `document.documentElement.style.fontFamily = "Inter, system-ui"`)
		browser.Eval[any](page, `document.querySelectorAll("`+picture.hide+`").forEach((e) => e.remove())`)
		page.Await("document.body.offsetHeight < 1500") // the image has the height of the last layout
		small := reduce(t, page.Image())
		require.Less(t, len(small), 150_000, "bytes of %s", picture.name)
		page.Save(picture.name+".png", small)
		page.Resize(1000, 560)
	}
}

// serveHistory serves a dashboard that has collected an hour of samples, until done is closed. It
// runs with a fake clock, for which the hour takes seconds.
func serveHistory(t *testing.T, r rig.Rig, urls chan<- string, done <-chan struct{}) {
	r.TB = t
	db := r.Open() // its goroutines have to run by the fake clock, too
	pages, err := dashboard.New(db, dashboard.Options{
		Authorize: func(*http.Request, dashboard.Action) error { return nil },
	})
	require.NoError(t, err)
	rig.Exec(t, db, outage) // the overview reads past outages only every five minutes
	collect(t, db, pages)
	rig.Exec(t, db, yesterday)
	openShop(t, db, 31)
	rig.Exec(t, db, "UPDATE outbox SET tenant_id = 'globex' WHERE failing_since IS NOT NULL")
	rig.Exec(t, db, "DELETE FROM outbox_minutes") // openShop has made all its attempts in one minute
	rig.Exec(t, db, attempts)
	rig.Exec(t, db, yesterdaysAttempts)
	server := httptest.NewServer(pages)
	defer server.Close()
	urls <- server.URL
	<-done
}

// yesterday is the mail of the day until an hour ago. The provider was down for two hours, in which
// a few messages were attempted and the others waited behind the breaker.
const yesterday = `
INSERT INTO outbox (tenant_id, topic, type, recipient, payload, message_id, status, attempts, max_attempts, history,
	created_at, updated_at, due_at, sent_at)
SELECT (ARRAY['acme', 'acme', 'globex', 'initech', 'globex', 'acme', 'hooli'])[1 + (i + m) % 7], 'email', 'order_confirmation', '', '{}',
	gen_random_uuid(), 'sent', 1, 16, CASE WHEN down AND i = 1 THEN jsonb '[{"category": "network", "code": "421"}]' END,
	at, at, at, CASE WHEN down THEN hour - interval '6 hours' ELSE at END
FROM generate_series(1440, 62, -1) AS m, generate_series(1, CAST(28 + 18 * cos(m / 229.0) AS integer)) AS i,
	date_trunc('hour', now()) AS hour, LATERAL (SELECT now() - m * interval '1 minute' AS at) AS a,
	LATERAL (SELECT at >= hour - interval '8 hours' AND at < hour - interval '6 hours' AS down) AS d
ORDER BY m DESC`

const outage = `
INSERT INTO outbox_minutes (minute, topic, sent, failed)
SELECT floor(extract(epoch FROM date_trunc('hour', now())) / 60) - 480 + m, 'email', m / 120, 1 - m / 120
FROM generate_series(0, 120) AS m`

const yesterdaysAttempts = `
INSERT INTO outbox_minutes (minute, topic, sent, failed)
SELECT floor(extract(epoch FROM at) / 60), 'email', sum(sent), sum(1 - sent) FROM (
	SELECT sent_at AS at, 1 AS sent FROM outbox UNION ALL SELECT created_at, 0 FROM outbox WHERE history IS NOT NULL
) AS attempts WHERE at < now() - interval '61 minutes' GROUP BY 1`

// attempts are those of the last hour: a webhook has failed for seven minutes.
const attempts = `
INSERT INTO outbox_minutes (minute, topic, sent, failed)
SELECT floor(extract(epoch FROM now()) / 60) - m, topic, CASE WHEN topic = 'webhook' AND m < 8 OR topic = 'whatsapp' AND m < 24 THEN 0
	ELSE share * (10 + 4 * sin(m / 5.0) + 3 * sin(m * 1.7)) END, CASE WHEN topic = 'webhook' AND m < 8 THEN 40 ELSE 0 END
FROM generate_series(0, 59) AS m, (VALUES ('email', 4), ('orders', 23), ('webhook', 8), ('whatsapp', 12)) AS t (topic, share)`

// ages are the seconds that the oldest message of a topic has been due, by the minutes that are left
// of the hour.
var ages = map[string]func(left float64) float64{
	"email": func(left float64) float64 {
		return 3 + 2*math.Sin(left*1.7) + 70*math.Exp(-math.Pow((left-38)/2, 2)) + 30*math.Exp(-math.Pow((left-33)/3, 2))
	},
	"orders":   func(left float64) float64 { return 2 + math.Sin(left*2.3) + math.Sin(left*0.9) },
	"webhook":  func(left float64) float64 { return max(3+2*math.Sin(left*1.3), 60*(7-left)) },
	"whatsapp": func(left float64) float64 { return max(4+2*math.Sin(left*1.1), 60*(24-left)) },
}

// collect has the dashboard collect samples for the hour before the time of the database.
func collect(t *testing.T, db *gorm.DB, pages *dashboard.Handler) {
	now := rig.Scalar[time.Time](t, db, "SELECT now()")
	rig.Pass(time.Until(now) - time.Hour)
	for topic := range ages {
		rig.Enqueue(t, db, outbox.Message{Topic: topic})
	}
	const step = 20 * time.Second
	for left := time.Hour; left > 0; left -= step {
		for topic, age := range ages {
			rig.Exec(t, db, "UPDATE outbox SET due_at = now() - ? * interval '1 second' WHERE topic = ?",
				age(left.Minutes()), topic)
			rig.Exec(t, db, "UPDATE outbox SET created_at = due_at WHERE due_at < created_at AND status = 'pending'")
		}
		pages.ServeHTTP(httptest.NewRecorder(), httptest.NewRequest("GET", "/", nil))
		rig.Pass(step)
	}
	rig.Exec(t, db, "DELETE FROM outbox")
}

// reduce returns a smaller PNG with the 256 most frequent colors.
func reduce(t *testing.T, data []byte) []byte {
	full, err := png.Decode(bytes.NewReader(data))
	require.NoError(t, err)
	bounds := full.Bounds()
	count := map[color.Color]int{}
	for y := bounds.Min.Y; y < bounds.Max.Y; y++ {
		for x := bounds.Min.X; x < bounds.Max.X; x++ {
			count[full.At(x, y)]++
		}
	}
	frequent := slices.SortedFunc(maps.Keys(count), func(a, b color.Color) int { return cmp.Compare(count[b], count[a]) })
	small := image.NewPaletted(bounds, color.Palette(frequent[:min(256, len(frequent))]))
	draw.Draw(small, bounds, full, bounds.Min, draw.Src)
	var out bytes.Buffer
	require.NoError(t, (&png.Encoder{CompressionLevel: png.BestCompression}).Encode(&out, small))
	return out.Bytes()
}
