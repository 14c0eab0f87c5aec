package model

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/gorm-outbox/outbox"
)

// The oracle is the outbox in memory, written down as simply as the documentation says it: no SQL,
// no concurrency, and nothing of package policy. Its time is a duration since the model began, and
// moves only when a test says so.

// Terms of every processor of the model. All times are whole or half hours, so that what a run
// takes on the real clock, less than a second, never decides anything.
const (
	modelLease    = 90 * time.Minute
	modelBackoff  = time.Hour // doubling
	modelMost     = 8 * time.Hour
	modelAttempts = 4 // the plugin's MaxAttempts

	never = time.Duration(math.MinInt64) // in the place of a time: there is none
)

// modelRecord is what the oracle knows of a record.
type modelRecord struct {
	receipt                  outbox.Receipt
	topic, kind, tenant, key string
	order                    string // the ordering key
	recipient                string
	replaces                 int64 // the record whose key it took over, or itself if it was revised
	once                     bool
	marked                   bool // it was cancelled while it was claimed

	status                 outbox.Status
	attempts, most         int
	due, expires           time.Duration
	created, ended         time.Duration
	claimed, leasedUntil   time.Duration
	holder                 string // the owner of the claim that holds it
	category, code         string
	past                   []string // attempts, from the first that failed on
	external               string
	unknownSince           time.Duration
	reported, reportedCode string
	reportedAt             time.Time

	// What the table showed last. Only the order in which records are taken is read off it, since
	// times that the model holds to be the same differ by microseconds.
	seenDue, seenEnd time.Time
	moved            bool // due has changed since then
}

// model is the oracle's table, in the order of ids.
type model struct {
	now        time.Duration
	deleteSent bool
	records    []*modelRecord
	consumed   map[string]time.Duration // consumer and message → when
	paused     map[string]time.Duration // topic → until when
}

// clone is what a rollback goes back to.
func (m *model) clone() *model {
	c := *m
	c.consumed = maps.Clone(m.consumed)
	c.paused = maps.Clone(m.paused)
	c.records = make([]*modelRecord, len(m.records))
	for i, r := range m.records {
		record := *r
		c.records[i] = &record
	}
	return &c
}

// find gives the record with an id; nil if there is none any more.
func (m *model) find(id int64) *modelRecord {
	for _, r := range m.records {
		if r.receipt.ID == id {
			return r
		}
	}
	return nil
}

// byKey gives the record that holds a key.
func (m *model) byKey(tenant, key string) *modelRecord {
	for _, r := range m.records {
		if key != "" && r.key == key && r.tenant == tenant {
			return r
		}
	}
	return nil
}

// lapsed reports whether a record will never be sent and cannot be revived, so that it gives its key
// up.
func (m *model) lapsed(r *modelRecord) bool {
	return r.status == outbox.StatusCancelled || r.status == outbox.StatusExpired ||
		r.status == outbox.StatusProcessing && r.marked ||
		r.status == outbox.StatusPending && r.expires != never && r.expires <= m.now
}

// enqueue adds the messages of one call, which got these receipts, and returns those expected
// and the expected error.
func (m *model) enqueue(messages []*modelRecord, got []outbox.Receipt) (want []outbox.Receipt, err error) {
	var fresh []*modelRecord
	for i, r := range messages {
		holder := m.byKey(r.tenant, r.key)
		if holder == nil || m.lapsed(holder) && !slices.Contains(fresh, holder) {
			if holder != nil {
				holder.key, r.replaces = "", holder.receipt.ID
			}
			r.receipt = outbox.Receipt{
				ID: got[i].ID, MessageID: got[i].MessageID, New: true, Status: outbox.StatusPending,
			}
			fresh = append(fresh, r)
			m.records = append(m.records, r)
			want = append(want, r.receipt)
			continue
		}
		if holder.topic != r.topic {
			err = outbox.ErrKeyInUse
		}
		again := outbox.Receipt{ID: holder.receipt.ID, MessageID: holder.receipt.MessageID, Status: holder.status}
		want = append(want, again)
	}
	slices.SortFunc(m.records, func(a, b *modelRecord) int { return cmp.Compare(a.receipt.ID, b.receipt.ID) })
	return want, err
}

func (m *model) remove(gone func(*modelRecord) bool) { m.records = slices.DeleteFunc(m.records, gone) }

// verdict is what a claim makes of a record.
type verdict int

const (
	leave verdict = iota
	deliver
	expire
	fail
)

func (m *model) verdict(r *modelRecord) verdict {
	abandoned := r.status == outbox.StatusProcessing
	switch {
	case r.status.Terminal() || r.due > m.now || abandoned && r.leasedUntil > m.now:
		return leave
	case abandoned && r.once:
		return fail
	case r.expires != never && r.expires <= m.now:
		return expire
	case r.attempts >= r.most:
		return fail
	default:
		return deliver
	}
}

// due gives the records of a topic that a claim would take or close, first those that it would meet
// first.
func (m *model) due(topic string) []*modelRecord {
	var due []*modelRecord
	for _, r := range m.records {
		if r.topic == topic && !m.isPaused(topic) && m.verdict(r) != leave {
			due = append(due, r)
		}
	}
	slices.SortStableFunc(due, func(a, b *modelRecord) int { return a.seenDue.Compare(b.seenDue) })
	return due
}

// isPaused reports whether nothing may be claimed from a topic.
func (m *model) isPaused(topic string) bool {
	until, paused := m.paused[topic]
	return paused && until > m.now
}

// claim takes up to limit records of a topic, and closes those on the way that are not to be
// delivered. It goes on after a batch in which some were closed.
func (m *model) claim(topic, owner string, limit int, s *outbox.Summary) (taken []*modelRecord) {
	for before := -1; len(taken) < limit && (len(taken) == 0 || len(taken) != before); {
		before = len(taken)
		batch := m.due(topic)
		full := len(batch) >= limit-len(taken)
		taken = append(taken, m.claimBatch(batch[:min(len(batch), limit-len(taken))], owner, s)...)
		if !full {
			break
		}
	}
	return taken
}

// claimBatch is one claim statement.
func (m *model) claimBatch(batch []*modelRecord, owner string, s *outbox.Summary) (taken []*modelRecord) {
	for _, r := range batch {
		v := m.verdict(r)
		abandoned := r.status == outbox.StatusProcessing
		if abandoned {
			r.remember(r.attempts, outbox.StatusProcessing, "lease_expired", "lease_expired", r.holder)
		}
		if abandoned && r.unknownSince == never { // its worker may have sent it
			r.unknownSince = r.claimed
		}
		s.Claimed++
		switch {
		case r.marked:
			s.Cancelled++
			m.end(r, outbox.StatusCancelled)
		case v == deliver:
			r.status, r.holder, r.claimed, r.leasedUntil = outbox.StatusProcessing, owner, m.now, m.now+modelLease
			r.attempts++
			taken = append(taken, r)
		case v == expire:
			s.Expired++
			m.end(r, outbox.StatusExpired)
		default:
			s.Failed++
			r.category, r.code = "attempts_exhausted", "attempts_exhausted"
			if abandoned {
				r.category, r.code = "lease_expired", "lease_expired"
			}
			if abandoned && r.once {
				r.category = "outcome_unknown"
			}
			m.end(r, outbox.StatusFailed)
		}
	}
	return taken
}

// remember adds an attempt to a record's history, which keeps eight.
func (r *modelRecord) remember(attempt int, status outbox.Status, category, code, owner string) {
	r.past = append(slices.Clone(r.past), fmt.Sprint(attempt, status, category, code, owner))
	r.past = r.past[max(len(r.past)-8, 0):]
}

func (m *model) end(r *modelRecord, status outbox.Status) {
	r.status, r.ended, r.holder, r.leasedUntil = status, m.now, "", never
}

// wait makes a record pending, due after a while.
func (m *model) wait(r *modelRecord, d time.Duration) {
	r.status, r.due, r.moved, r.holder, r.leasedUntil = outbox.StatusPending, m.now+d, true, "", never
}

// retry makes a record pending until its next attempt, or until its message expires. The clock of
// the worker, which tells when that is, stands still while the time of the model passes.
func (m *model) retry(r *modelRecord, d time.Duration) {
	if r.expires != never {
		d = min(d, r.expires-r.claimed)
	}
	m.wait(r, d)
}

// release gives a claim back that came to no attempt. Its place in the queue is kept.
func (m *model) release(id int64, owner string, s *outbox.Summary) {
	r := m.held(id, owner)
	if r == nil {
		s.Lost++
		return
	}
	r.attempts--
	if r.marked {
		s.Cancelled++
		m.end(r, outbox.StatusCancelled)
		return
	}
	s.Released++
	due, moved := r.due, r.moved
	m.wait(r, 0)
	r.due, r.moved = due, moved
}

// held gives a record if the owner's claim still holds it: the fence. It is nil if another claim
// has decided about the record meanwhile, or holds it.
func (m *model) held(id int64, owner string) *modelRecord {
	if r := m.find(id); r != nil && r.holder == owner {
		return r
	}
	return nil
}

// settle is what becomes of a claim when its transport has answered.
func (m *model) settle(id int64, owner string, a answer, s *outbox.Summary) {
	r := m.held(id, owner)
	switch {
	case a.died: // its worker never wrote what came of it
		s.Errors++
		return
	case r == nil:
		s.Lost++
		return
	case a.category == "":
		m.sent(r, owner, a, s)
		return
	}
	r.category, r.code = a.category, a.code
	if a.unknown && !(a.unattempted && !a.permanent) && r.unknownSince == never {
		r.unknownSince = r.claimed
	}
	counts, due, moved := *s, r.due, r.moved
	switch {
	case a.permanent:
		s.Rejected++
		m.end(r, outbox.StatusRejected)
	case a.unattempted:
		s.Released++
		r.attempts--
		m.retry(r, a.retryAfter)
	case r.once && (a.unknown || a.unsaid):
		s.Failed++
		r.category, r.code = "outcome_unknown", cmp.Or(a.code, a.category)
		if r.unknownSince == never {
			r.unknownSince = r.claimed
		}
		m.end(r, outbox.StatusFailed)
	case r.attempts >= r.most:
		s.Failed++
		m.end(r, outbox.StatusFailed)
	default:
		s.Retried++
		m.retry(r, max(min(modelBackoff<<(r.attempts-1), modelMost), a.retryAfter))
	}
	if r.marked {
		*s, r.due, r.moved = counts, due, moved
		s.Cancelled++
		m.end(r, outbox.StatusCancelled)
	}
	if a.permanent || !a.unattempted {
		r.remember(r.attempts, r.status, r.category, r.code, owner)
	}
}

func (m *model) sent(r *modelRecord, owner string, a answer, s *outbox.Summary) {
	s.Sent++
	r.category, r.code = "", ""
	if r.past != nil {
		r.remember(r.attempts, outbox.StatusSent, "", "", owner)
	}
	m.end(r, outbox.StatusSent)
	r.external = cmp.Or(a.external, r.external)
	if m.deleteSent {
		m.remove(func(other *modelRecord) bool { return other == r })
	}
}

// redrive revives the dead ones among the selected, those that died first before others.
func (m *model) redrive(selects func(*modelRecord) bool, limit int, spacing time.Duration, dryRun bool) (n int64) {
	var dead []*modelRecord
	for _, r := range m.records {
		expired := r.expires != never && r.expires <= m.now
		if (r.status == outbox.StatusRejected || r.status == outbox.StatusFailed) && selects(r) && !expired {
			dead = append(dead, r)
		}
	}
	slices.SortStableFunc(dead, func(a, b *modelRecord) int { return a.seenEnd.Compare(b.seenEnd) })
	if limit > 0 {
		dead = dead[:min(limit, len(dead))]
	}
	for i, r := range dead {
		if dryRun {
			continue
		}
		m.wait(r, time.Duration(i)*spacing)
		r.attempts, r.ended, r.unknownSince = 0, never, never
		r.reported, r.reportedCode, r.reportedAt = "", "", time.Time{}
	}
	return int64(len(dead))
}

// cancel ends those of the selected that no worker has, and marks the others. It ends the dead ones
// only if the filter names its messages.
func (m *model) cancel(selects func(*modelRecord) bool, named bool) (n int64) {
	for _, r := range m.records {
		switch {
		case !selects(r):
		case r.status == outbox.StatusProcessing && !r.marked:
			r.marked = true
			n++
		case r.status == outbox.StatusPending || r.status.Dead() && named:
			m.end(r, outbox.StatusCancelled)
			n++
		}
	}
	return n
}

// revise gives a record another recipient, unless a worker has it or it can no longer be sent. A new
// message id goes with it.
func (m *model) revise(id int64, recipient string) *modelRecord {
	r := m.find(id)
	if r == nil || !slices.Contains(
		[]outbox.Status{outbox.StatusPending, outbox.StatusRejected, outbox.StatusFailed}, r.status,
	) {
		return nil
	}
	r.recipient, r.replaces, r.unknownSince = recipient, cmp.Or(r.replaces, id), never
	r.reported, r.reportedCode = "", ""
	if r.status == outbox.StatusPending {
		r.reportedAt = time.Time{}
	}
	return r
}

// purge deletes those of the selected that ended more than an age ago.
func (m *model) purge(selects func(*modelRecord) bool, age time.Duration, dryRun bool) (n int64) {
	old := func(r *modelRecord) bool { return r.status.Terminal() && r.ended < m.now-age && selects(r) }
	for _, r := range m.records {
		if old(r) {
			n++
		}
	}
	if !dryRun {
		m.remove(old)
	}
	return n
}

// report notes a provider's receipt on the selected, unless they have a later one.
func (m *model) report(selects func(*modelRecord) bool, p outbox.DeliveryReport) (found bool) {
	for _, r := range m.records {
		if !selects(r) {
			continue
		}
		found = true
		if r.reportedAt.Before(p.At) || r.reportedAt.Equal(p.At) && p.Status != outbox.ReportDelivered {
			r.reported, r.reportedCode, r.reportedAt = string(p.Status), p.Code, p.At
		}
	}
	return found
}
