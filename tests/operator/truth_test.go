package operator

import (
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/dashboard"
	"github.com/gorm-outbox/outbox/internal/health"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

// admin returns a function that requests a page of the dashboard with all rights. With a form, it
// posts that and follows the redirect.
func admin(t *testing.T, db *gorm.DB) (visit func(path string, form url.Values) string) {
	h, err := dashboard.New(db, dashboard.Options{
		Authorize: func(*http.Request, dashboard.Action) error { return nil },
		Reveal:    func(*http.Request, outbox.Record) bool { return true }, Timeout: time.Minute,
	})
	require.NoError(t, err)
	return func(path string, form url.Values) string {
		r, w := httptest.NewRequest(http.MethodGet, path, strings.NewReader(form.Encode())), httptest.NewRecorder()
		if form != nil {
			r.Method = http.MethodPost
			r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
		}
		if h.ServeHTTP(w, r); w.Code == http.StatusSeeOther {
			next, err := r.URL.Parse(w.Header().Get("Location"))
			require.NoError(t, err)
			return visit(next.String(), nil)
		}
		return w.Body.String()
	}
}

// failCodes writes six failed messages and two that wait for a retry. Every other one has expired.
func failCodes(t *testing.T, db *gorm.DB) {
	code := outbox.Message{Topic: "email", Type: "code", Recipient: "bob@gmial.com", Delay: time.Hour}
	rig.Enqueue(t, db, slices.Repeat([]outbox.Message{code}, 8)...)
	rig.Exec(t, db, `UPDATE outbox SET attempts = 1, last_error_category = 'network', last_error_code = '503',
		expires_at = CASE WHEN id % 2 = 0 THEN created_at END`)
	rig.Exec(t, db, "UPDATE outbox SET status = 'failed', dead_at = created_at WHERE id <= 6")
	rig.Exec(t, db, "UPDATE outbox SET failing_since = created_at WHERE id > 6")
}

func TestRedriveLeavesExpiredMessages(t *testing.T) {
	rig.EachEngine(t, gorm.Config{}, func(t *testing.T, db *gorm.DB) {
		failCodes(t, db)
		visit := admin(t, db)
		require.Regexp(t, `(?s)Redrive 3 messages.*3 messages that have expired`, visit("/redrive", nil))
		require.Regexp(t, `(?s)Retry 1 message now.*1 message that has expired`, visit("/redrive?status=pending", nil))

		f := outbox.Filter{Many: true, Statuses: []outbox.Status{outbox.StatusFailed, outbox.StatusPending}}
		for _, dryRun := range []bool{true, false} {
			n, err := outbox.Redrive(db, outbox.RedriveOptions{Filter: f, DryRun: dryRun})
			require.NoError(t, err)
			require.EqualValues(t, 4, n)
		}
		left, err := outbox.Count(db, outbox.Filter{PastExpiry: true, Statuses: f.Statuses[:1], Code: "503"})
		require.NoError(t, err)
		require.EqualValues(t, 3, left)
		require.NotContains(t, visit("/failures", nil), "No failures")
	})
}

func TestTheCommandNamesWhatARedriveDoesNotSend(t *testing.T) {
	r := rig.New(t)
	failCodes(t, r.DB)
	require.NoError(t, outbox.Pause(r.DB, outbox.Lane{Topic: "email"}, outbox.PauseOptions{}))
	p := command(t, r.DSN, "redrive", "--topic", "email", "--json", "--dry-run")
	require.Zero(t, p.run(t), p.stderr.String())
	require.JSONEq(t, `{"redriven": 3, "expired": 3, "dry_run": true, "complete": true}`, p.stdout.String())
	p = command(t, r.DSN, "redrive", "--topic", "email")
	require.Zero(t, p.run(t), p.stderr.String())
	require.Contains(t, p.stderr.String(), "left out because they have expired: 3 of email code")
	require.Contains(t, p.stderr.String(), "topic email is held (paused)")
}

func TestTheDashboardSaysWhatHasHappened(t *testing.T) {
	rig.EachEngine(t, gorm.Config{}, func(t *testing.T, db *gorm.DB) {
		failCodes(t, db)
		rig.Exec(t, db, "INSERT INTO outbox_minutes (minute, topic, sent, failed) VALUES (?, 'email', 0, 8)",
			time.Now().Unix()/60)
		visit := admin(t, db)
		require.Regexp(t, "6 messages failed for good in the last hour; most common cause: <a [^>]+>network / 503", visit("/", nil))
		require.Contains(t, visit("/redrive?id=7", nil), "Retry now…")
		require.Contains(t, visit("/purge?with_dead=1", nil), "finished over 30 d ago")

		m, err := outbox.Get(db, 1, outbox.GetOptions{})
		require.NoError(t, err)
		visit("/messages/1/correct", url.Values{"message_id": {m.MessageID}, "recipient": {"bob@gmail.com"}})
		rig.Drain(t, db, outbox.TransportFunc(rig.Accept))
		state, _, _ := strings.Cut(visit("/messages/1", nil), "Timeline")
		require.Contains(t, state, "was sent")
		require.NotContains(t, state, "network")
		require.Contains(t, visit("/redact?recipient_of=1", nil), "messages to <strong>bob@gmail.com</strong>")

		visit("/pause", url.Values{"topic": {"email "}})
		again := url.Values{"id": {"1"}, "count": {"1"}, "until": {"2100-01-01T00:00:00Z"}}
		require.Regexp(t, `(?s)queued to be sent again.*is paused`, visit("/send-again", again))

		rate := url.Values{"topic": {"email"}, "tenant": {"acme"}, "per_minute": {"2"}}
		require.Contains(t, visit("/rate", rate), "2/min")
		rig.Enqueue(t, db, outbox.Message{Topic: "email", IdempotencyKey: "order:48213:confirmation"})
		require.Contains(t, visit("/search", url.Values{"text": {"Order 48213"}}), "order:48213:confirmation")
	})
}

func TestTheMessagesOfAPastOutageAreCalledLate(t *testing.T) {
	rig.EachEngine(t, gorm.Config{}, func(t *testing.T, db *gorm.DB) {
		rig.Enqueue(t, db, slices.Repeat([]outbox.Message{{Topic: "email"}}, 70)...)
		rig.Drain(t, db, outbox.TransportFunc(rig.Accept))
		rig.Exec(t, db, `UPDATE outbox SET attempts = 2, history = '[{"category": "network", "code": "503"}]'
			WHERE id <= 40`)
		page := admin(t, db)("/failures?last=hour&long=1", nil)
		require.True(t, strings.Contains(page, "40 of 70 messages were late, and have been sent"), page)
	})
}

func TestTheCommandWarnsOfARateThatOutlastsAnExpiry(t *testing.T) {
	r := rig.New(t)
	r.Enqueue(700, outbox.Message{Topic: "sms", ExpiresAt: time.Now().Add(time.Hour)})
	for action, ended := range map[string]string{
		"redrive":    "status = 'failed', dead_at = created_at, sent_at = NULL",
		"send-again": "status = 'sent', dead_at = NULL, sent_at = created_at",
	} {
		r.Exec("UPDATE outbox SET " + ended)
		run := func(args ...string) string {
			p := command(t, r.DSN, append([]string{action, "--topic", "sms", "--dry-run"}, args...)...)
			require.Zero(t, p.run(t), p.stderr.String())
			return p.stdout.String() + p.stderr.String()
		}
		require.Contains(t, run("--rate", "0.1"), "--rate outlasts the earliest expiry")
		require.Contains(t, run("--rate", "0.1", "--json"), `"outlasts_expiry": true`)
		require.NotContains(t, run("--rate", "1"), "outlasts")
		require.NotContains(t, run(), "outlasts")
	}
}

func TestTheEarliestExpiryIsThatOfAMessageWhichIsSent(t *testing.T) {
	rig.EachEngine(t, gorm.Config{}, func(t *testing.T, db *gorm.DB) {
		start := time.Now().Truncate(time.Second)
		for i := range 6 {
			expires := start.Add(time.Duration(i+1) * time.Hour)
			rig.Enqueue(t, db, outbox.Message{Topic: "sms", Delay: time.Minute * 30, ExpiresAt: expires})
		}
		rig.Exec(t, db, "UPDATE outbox SET attempts = 1 WHERE id > 1") // the first is only scheduled
		rig.Exec(t, db, "UPDATE outbox SET status = 'failed', dead_at = created_at WHERE id IN (2, 3, 4)")
		rig.Exec(t, db, "UPDATE outbox SET expires_at = created_at WHERE id = 2")
		rig.Exec(t, db, "UPDATE outbox SET cancelled_at = created_at WHERE id = 3")
		rig.Exec(t, db, "UPDATE outbox SET status = 'sent', sent_at = created_at WHERE id = 6")
		for status, hours := range map[outbox.Status]time.Duration{
			outbox.StatusFailed: 4, outbox.StatusPending: 5, outbox.StatusSent: 6,
		} {
			f := outbox.Filter{Topic: "sms", Statuses: []outbox.Status{status}}
			expiry, err := health.ReadExpiry(db, outbox.Plugin{}, f, status == outbox.StatusSent)
			require.NoError(t, err)
			require.WithinDuration(t, start.Add(hours*time.Hour), expiry.At, 0, status)
		}
		expiry, err := health.ReadExpiry(db, outbox.Plugin{}, outbox.Filter{Topic: "email"}, false)
		require.NoError(t, err)
		require.Zero(t, expiry)
	})
}
