package operator

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/dashboard"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

// The times of a story are minutes from now.
const (
	minutesPerDay = 24 * 60
	never         = 1 << 30
)

// story is the life of a message, from which both its record and the model's answers follow.
type story struct {
	id            int64
	topic, tenant string
	enqueued      int
	scheduled     int // may be before enqueued
	failed        int // the time of an attempt that was to be retried, or never
	retry         int // when that retry was due
	heldUntil     int // the due time that a hold of its tenant or type has given it, or never
	ended         int // or never
	status        outbox.Status
	suppressed    bool
	report        outbox.ReportStatus
	reported      int
	deleted       bool // by retention or DeleteSent
}

// drawStory returns a story whose message was enqueued near the period or long before it, and was
// due near it. A healthy one is sent at once, or is not due yet.
func drawStory(r *rand.Rand, healthy bool) story {
	pick := func(of ...int) int { return of[r.IntN(len(of))] }
	s := story{
		topic: fmt.Sprint("topic-", r.IntN(2)), tenant: fmt.Sprint("tenant-", r.IntN(2)),
		scheduled: pick(-700, -606, -605, -601, -600, -500, -306, -305, -301, -300, -200),
		failed:    never, heldUntil: never, status: outbox.StatusSent, deleted: r.IntN(8) == 0,
	}
	s.enqueued = s.scheduled - pick(0, 0, 0, -30, 100, 3*minutesPerDay, 20*minutesPerDay)
	s.ended = s.due() + pick(0, 1, 5)
	fate := r.IntN(12)
	switch {
	case fate == 0:
		s.scheduled, s.ended, s.status = 120, never, outbox.StatusPending
	case fate == 1:
		s.status = outbox.StatusCancelled
	case fate == 2:
		s.status, s.suppressed = outbox.StatusRejected, true
	case healthy || fate == 3:
	case fate == 4:
		s.ended = s.due() + pick(6, 150)
	case fate == 5:
		s.ended, s.status = never, outbox.StatusPending
	case fate == 6:
		s.ended, s.status = s.due()+pick(1, 150), outbox.StatusExpired
	case fate == 7:
		s.status = outbox.StatusRejected
	case fate == 8:
		s.failed, s.retry = s.due(), s.due()+pick(1, 150)
		s.ended = s.retry
	case fate == 9:
		s.failed, s.retry, s.ended, s.status = s.due(), 120, never, outbox.StatusPending
	default:
		s.report = []outbox.ReportStatus{outbox.ReportBounced, outbox.ReportFailed}[fate%2]
		s.reported = s.ended + pick(0, 150)
	}
	if s.status == outbox.StatusPending && s.due() < 0 {
		s.heldUntil = pick(never, never, -100, -2, 60, 60)
	}
	s.deleted = s.deleted && s.ended != never
	return s
}

func (s story) due() int { return max(s.scheduled, s.enqueued) }

func (s story) sent() bool { return s.status == outbox.StatusSent }

func (s story) dead() bool {
	return s.status == outbox.StatusExpired || s.status == outbox.StatusRejected && !s.suppressed
}

func (s story) late() bool { return s.sent() && (s.failed != never || s.ended > s.due()+5) }

// failedAttempt returns the time of the story's failed attempt, or never.
func (s story) failedAttempt() int {
	if s.dead() && s.status == outbox.StatusRejected {
		return s.ended
	}
	return s.failed
}

// span is a period in minutes from now.
type span struct{ from, to int }

func (p span) has(minute int) bool { return p.from <= minute && minute < p.to }

// troubledIn reports whether the record of a story shows trouble during a period.
func (s story) troubledIn(p span) bool {
	overdue := s.ended > s.due()+5 && s.due()+5 < p.to && s.ended >= p.from
	switch {
	case s.sent() && s.enqueued < p.from-14*minutesPerDay:
		return false
	case s.sent() && s.failed != never: // the retry has moved the due time
		return p.has(s.ended)
	case s.sent():
		return overdue || s.report != "" && (p.has(s.ended) || p.has(s.reported))
	case s.dead():
		return overdue || p.has(s.ended)
	}
	return s.status == outbox.StatusPending && overdue
}

// hiddenFrom reports whether a period's counts miss a held story. No index has the time at which it
// was first due, so only the scan of the 14 days before the period can find it.
func (s story) hiddenFrom(p span) bool {
	return s.heldUntil != never && s.heldUntil > -5 && s.failed == never &&
		s.enqueued < p.from-14*minutesPerDay
}

// record returns the columns that a story leaves behind.
func (s story) record(at func(minute int) time.Time) map[string]any {
	columns := map[string]any{
		"status": s.status, "created_at": at(s.enqueued), "due_at": at(s.scheduled),
		"updated_at": at(min(s.ended, 0)),
	}
	if failed := s.failedAttempt(); failed != never {
		columns["history"] = fmt.Sprintf(`[{"at": %q, "status": "pending", "category": "network"}]`,
			at(failed).Format(time.RFC3339Nano))
	}
	if s.failed != never {
		columns["due_at"] = at(s.retry)
	}
	if s.heldUntil != never {
		columns["due_before_hold"], columns["due_at"] = columns["due_at"], at(s.heldUntil)
	}
	switch {
	case s.sent():
		columns["sent_at"] = at(s.ended)
	case s.ended != never:
		columns["dead_at"] = at(s.ended)
	case s.failed != never:
		columns["failing_since"] = at(s.scheduled)
	}
	if s.suppressed {
		columns["last_error_category"], columns["blocks_key"] = "suppressed", false
	}
	if s.report != "" {
		columns["report_status"], columns["report_at"] = s.report, at(s.reported)
	}
	return columns
}

// pastOutbox is an outbox that has lived through some stories.
type pastOutbox struct {
	t       *testing.T
	db      *gorm.DB
	now     time.Time
	stories []story
	counted bool // the counts by minute are stored
}

// at returns the time of a minute. With the millisecond, SQLite's driver writes it as we do.
func (o pastOutbox) at(minute int) time.Time {
	return o.now.Add(time.Duration(minute)*time.Minute + time.Millisecond)
}

func (o pastOutbox) bound(minute int) time.Time { return o.at(minute).Truncate(time.Minute) }

// store replaces the content of the database with the stories, and gives them their IDs.
func (o pastOutbox) store() {
	rig.Exec(o.t, o.db, "DELETE FROM outbox")
	rig.Exec(o.t, o.db, "DELETE FROM outbox_minutes")
	slices.SortStableFunc(o.stories, func(a, b story) int { return a.enqueued - b.enqueued })
	var messages []outbox.Message
	for _, s := range o.stories {
		messages = append(messages, outbox.Message{Topic: s.topic, TenantID: s.tenant})
	}
	for i, receipt := range rig.Enqueue(o.t, o.db, messages...) {
		o.stories[i].id = receipt.ID
		if s := o.stories[i]; s.deleted {
			rig.Exec(o.t, o.db, "DELETE FROM outbox WHERE id = ?", s.id)
		} else {
			require.NoError(o.t, o.db.Table("outbox").Where("id = ?", s.id).Updates(s.record(o.at)).Error)
		}
	}
	if o.counted {
		o.storeMinutes()
	}
}

func (o pastOutbox) storeMinutes() {
	type minute struct {
		topic string
		at    int
	}
	failed := map[minute]int{{"other", -minutesPerDay}: 0}
	for _, s := range o.stories {
		if at := s.failedAttempt(); at != never {
			failed[minute{s.topic, at}]++
		}
	}
	for m, n := range failed {
		rig.Exec(o.t, o.db, "INSERT INTO outbox_minutes (minute, topic, sent, failed) VALUES (?, ?, 0, ?)",
			o.at(m.at).Unix()/60, m.topic, n)
	}
}

// expected is the model's answer: the IDs behind each count, and the verdict.
type expected struct {
	late, waiting, bounced, reportedFailed, earlier []int64

	verdict string
}

func (o pastOutbox) model(topic, tenant string, p span) (e expected) {
	var trouble, evidence bool
	add := func(to *[]int64, s story, belongs bool) {
		if belongs {
			*to = append(*to, s.id)
		}
	}
	for _, s := range o.stories {
		if topic != "" && s.topic != topic || tenant != "" && s.tenant != tenant {
			continue
		}
		recent := s.enqueued >= p.from-14*minutesPerDay
		known := o.counted && tenant == "" || !s.deleted && (recent || tenant != "")
		trouble = trouble || known && p.has(s.failedAttempt())
		switch {
		case s.deleted:
		case p.has(s.enqueued):
			add(&e.late, s, s.late())
			add(&e.waiting, s, s.status == outbox.StatusPending)
			add(&e.bounced, s, s.report == outbox.ReportBounced)
			add(&e.reportedFailed, s, s.report == outbox.ReportFailed)
			overdue := s.status == outbox.StatusPending && s.due() < 0
			trouble = trouble || s.late() || s.dead() || s.report != "" || overdue
			evidence = evidence || s.sent()
		case s.enqueued < p.from:
			add(&e.earlier, s, s.troubledIn(p) && !s.hiddenFrom(p))
			evidence = evidence || s.sent() && recent && p.has(s.ended)
		}
	}
	switch {
	case trouble || e.earlier != nil:
		e.verdict = "trouble"
	case evidence:
		e.verdict = "clear"
	default:
		e.verdict = "unknown"
	}
	return e
}

// check compares the page of failures, and the lists behind its counts, with the model.
func (o pastOutbox) check(h http.Handler, topic, tenant string, p span) (verdict string) {
	from, to := o.bound(p.from), o.bound(p.to)
	q := url.Values{"ended_from": {from.Format(time.RFC3339)}, "ended_to": {to.Format(time.RFC3339)}}
	for name, value := range map[string]string{"topic": topic, "tenant": tenant, "long": "1"} {
		if value != "" {
			q.Set(name, value)
		}
	}
	r, w := httptest.NewRequest(http.MethodGet, "/failures?"+q.Encode(), nil), httptest.NewRecorder()
	r.Header.Set("Accept", "application/json")
	h.ServeHTTP(w, r)
	require.Equal(o.t, http.StatusOK, w.Code, w.Body)
	var page struct {
		Period  outbox.PeriodStats
		Verdict struct{ State string }
	}
	require.NoError(o.t, json.Unmarshal(w.Body.Bytes(), &page))

	about := fmt.Sprintf("%q %q %v: %+v", topic, tenant, p, o.stories)
	list := func(count int64, f outbox.Filter) (ids []int64) {
		f.Topic, f.TenantID = topic, tenant
		if f.EnqueuedTo.IsZero() {
			f.EnqueuedFrom, f.EnqueuedTo = from, to
		}
		f.Many = true
		records, err := outbox.List(o.db, outbox.ListOptions{Filter: f})
		require.NoError(o.t, err)
		for _, record := range records {
			hidden := func(s story) bool { return s.id == record.ID && s.hiddenFrom(p) }
			if !slices.ContainsFunc(o.stories, hidden) {
				ids = append(ids, record.ID)
			}
		}
		require.Len(o.t, ids, int(count), "%+v, %s", f, about)
		slices.Sort(ids)
		return ids
	}
	got := page.Period
	require.Equal(o.t, o.model(topic, tenant, p), expected{
		late:           list(got.Late, outbox.Filter{Late: true}),
		waiting:        list(got.Waiting, outbox.Filter{Statuses: []outbox.Status{outbox.StatusPending}}),
		bounced:        list(got.Bounced, outbox.Filter{Report: outbox.ReportBounced}),
		reportedFailed: list(got.ReportedFailed, outbox.Filter{Report: outbox.ReportFailed}),
		earlier:        list(got.Earlier.Affected, outbox.Filter{EnqueuedTo: from, TroubleFrom: from, TroubleTo: to}),
		verdict:        page.Verdict.State,
	}, about)
	return page.Verdict.State
}

// The model is clear only if neither a remaining record nor a count by minute shows trouble, and
// always if a history without trouble has kept a message that was sent in the period.
func TestTheVerdictOnAPeriodAgreesWithAModel(t *testing.T) {
	rig.EachEngine(t, gorm.Config{}, func(t *testing.T, db *gorm.DB) {
		h, err := dashboard.New(db, dashboard.Options{Authorize: dashboard.ReadOnly, Timeout: time.Minute})
		require.NoError(t, err)
		now, err := outbox.Plugin{}.Now(db)
		require.NoError(t, err)
		verdicts := map[string]int{}
		for seed := range uint64(60) {
			r := rand.New(rand.NewPCG(seed, 0))
			o := pastOutbox{t: t, db: db, now: now.Truncate(time.Minute), counted: r.IntN(3) > 0}
			healthy := seed%4 == 0
			for range 1 + r.IntN(12) {
				o.stories = append(o.stories, drawStory(r, healthy || r.IntN(3) == 0))
			}
			o.store()
			for _, of := range [][2]string{{"", ""}, {"topic-0", ""}, {"", "tenant-0"}, {"topic-1", "tenant-1"}} {
				verdict := o.check(h, of[0], of[1], span{-600, -300})
				require.False(t, healthy && verdict == "trouble", "seed %d", seed)
				verdicts[verdict]++
			}
		}
		for _, verdict := range []string{"trouble", "clear", "unknown"} {
			require.Greater(t, verdicts[verdict], 20, "too few histories are %s", verdict)
		}
	})
}
