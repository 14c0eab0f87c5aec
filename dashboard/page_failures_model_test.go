package dashboard

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

// drawRecord returns the columns of a random message that was enqueued some minutes ago, and the
// cause and the column under which the table must count it, if it does.
func drawRecord(r *rand.Rand, now time.Time, age int) (record map[string]any, cause, column string) {
	pick := func(of ...int) int { return of[r.IntN(len(of))] }
	ago := func(minutes int) string {
		return now.Add(-time.Duration(minutes) * time.Minute).UTC().Format("2006-01-02 15:04:05.000+00:00")
	}
	due := min(age, pick(age, age, 500, 1))
	ended := max(1, due-pick(0, 30, 300))
	record = map[string]any{"created_at": ago(age), "due_at": ago(due)}
	status := []string{"sent", "sent", "sent", "pending", "pending", "failed", "rejected", "expired", "cancelled"}[r.IntN(9)]
	record["status"], cause = status, "Delayed without a failed attempt"
	if status == "expired" {
		cause = "expired"
	}
	if died := status == "failed" || status == "rejected"; died || r.IntN(2) == 0 {
		code := []string{"", "503"}[r.IntN(2)]
		cause, record["attempts"] = errorName("network", code), 2
		record["history"] = fmt.Sprintf(`[{"category": "network", "code": %q}]`, code)
		if status != "sent" {
			record["last_error_category"], record["last_error_code"] = "network", code
		}
		if status != "sent" && !died && r.IntN(4) == 0 {
			record["last_error_category"], record["last_error_code"] = "deferred", ""
		}
	}
	switch status {
	case "sent":
		record["sent_at"], column = ago(ended), "Late"
	case "pending":
		record["due_at"], column = ago(pick(due, due, -60)), "Waiting"
		if record["history"] != nil {
			record["failing_since"] = ago(due)
		}
	default:
		record["dead_at"], column = ago(ended), "Dead"
	}
	if status == "rejected" && r.IntN(3) == 0 {
		record["last_error_category"], column = "suppressed", ""
	}
	if status != "pending" && r.IntN(4) == 0 {
		i, code := r.IntN(2), fmt.Sprint(pick(1, 2))
		record["report_status"], record["report_code"] = []string{"bounced", "failed"}[i], code
		record["report_at"] = ago(max(1, ended-pick(0, 200)))
		cause = errorName([]string{"bounced", "reported_failed"}[i], code)
		if column != "Dead" || status == "cancelled" {
			column = "Undelivered"
		}
	}
	return record, cause, column
}

// storeRandom replaces the messages of a database. The ordering key of each names its cell.
func storeRandom(t *testing.T, r *rand.Rand, db *gorm.DB, now time.Time) {
	exec(t, db, "DELETE FROM outbox")
	for _, age := range []int{20 * 24 * 60, 3000, 700, 590, 400, 200, 1} {
		for range r.IntN(4) {
			m := outbox.Message{
				Topic: fmt.Sprint("topic-", r.IntN(2)), TenantID: fmt.Sprint("tenant-", r.IntN(2)), Type: fmt.Sprint(r.IntN(2)),
			}
			record, cause, column := drawRecord(r, now, age)
			record["ordering_key"] = m.Topic + ", " + cause + ", " + column
			require.NoError(t, db.Table("outbox").Where("id = ?", enqueue(t, db, 1, m)).Updates(record).Error)
		}
	}
}

// resultsOf returns the JSON of a page for each database.
func resultsOf(t *testing.T, h http.Handler, path string) (results []map[string]any) {
	answer := getJSON(t, h, path)
	if answer["databases"] == nil {
		return append(results, answer)
	}
	for _, p := range answer["databases"].([]any) {
		results = append(results, p.(map[string]any)["result"].(map[string]any))
	}
	return results
}

// verdictTotal returns the number of affected messages in a verdict. It has no sentence about all
// of them if its only problem has them all.
func verdictTotal(verdict string) (n int) {
	for _, pattern := range []string{`(\d+) of (the )?\d+ messages? (found )?failed or ran late`, `^Trouble In .*?, (\d+) `} {
		if match := regexp.MustCompile(pattern).FindStringSubmatch(verdict); match != nil {
			n, _ = strconv.Atoi(match[1])
			break
		}
	}
	return n
}

func TestTheRowsAddUpToTheVerdictAndLinkToTheirMessages(t *testing.T) {
	withoutHurry(t, func(t *testing.T) {
		fleet, eu, other := openFleet(t, everything)
		single, err := New(eu, Options{Authorize: everything})
		require.NoError(t, err)
		linked := map[string]int{}
		for seed := range uint64(36) {
			r := rand.New(rand.NewPCG(seed, 0))
			now, err := outbox.Plugin{}.Now(eu)
			require.NoError(t, err)
			storeRandom(t, r, eu, now)
			var h http.Handler = single
			if seed%4 == 0 {
				h = fleet
				storeRandom(t, r, other, now)
			}
			for _, end := range []time.Duration{-5 * time.Hour, time.Hour} {
				path := "/failures?ended_from=" + iso(now.Add(-10*time.Hour)) + "&ended_to=" + iso(now.Add(end)) +
					[]string{"", "&topic=topic-0", "&tenant=tenant-0"}[seed%3]
				total := 0
				for _, c := range cellsOf(get(t, h, path)) {
					n, err := strconv.Atoi(c.count)
					require.NoError(t, err)
					if total += n; c.link == "" {
						continue
					}
					linked[c.column]++
					var opened []any
					for _, list := range resultsOf(t, h, c.link) {
						for _, record := range list["records"].([]any) {
							opened = append(opened, record.(map[string]any)["ordering_key"])
						}
					}
					require.Equal(t, slices.Repeat([]any{c.name()}, n), opened, "seed %d: %s", seed, c.link)
				}
				verdict := verdictOf(t, h, path)
				require.Equal(t, verdictTotal(verdict), total, "seed %d: %s", seed, verdict)
			}
		}
		for _, column := range fateLabels {
			require.Greater(t, linked[column], 20, "too few numbers under %s are links", column)
		}
	})
}
