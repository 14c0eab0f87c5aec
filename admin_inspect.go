package outbox

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/google/uuid"
	"github.com/gorm-outbox/outbox/internal/check"
	"github.com/gorm-outbox/outbox/internal/explain"
	"github.com/gorm-outbox/outbox/internal/store"
	"gorm.io/gorm"
)

// ListOptions selects the records that [List] returns.
type ListOptions struct {
	Filter Filter // Limit is the page size, 1 to 1000; defaults to 50
	After  Record // last record of the previous page; zero for the first page
	Reveal bool   // include the payload, headers and recipient, which are otherwise empty
}

// List returns one page of records. To list all records, use Filter{All: true}.
//
// The order depends on the filter's Statuses:
//
//   - only pending or processing: by topic, then by due time, earliest first
//   - only rejected, failed, cancelled or expired: most recently finished first
//   - anything else: newest first
//
// To get the next page, set After to the last record of the current page. Concurrent changes do not
// cause other records to be skipped or repeated, even if that last record is changed or deleted.
//
// List is fast on a table of any size if the filter sets IDs or IdempotencyKey, or selects sent
// records by time. Otherwise it scans until the page is full, which is slow when few records match:
// the unfinished records for the first group of Statuses, those that finished unsent for the
// second, and else the whole table, down to IDFrom. For the first group, it may also sort all
// unfinished records that have an ordering key. To limit the time, use [Search].
//
// While the database's statistics are missing or stale, such a scan may not stop when the page is
// full. It then reads the table at most once.
func List(db *gorm.DB, o ListOptions) ([]Record, error) {
	return Plugin{}.List(db, o)
}

// List is like the package-level [List] but uses the plugin's table.
func (p Plugin) List(db *gorm.DB, o ListOptions) ([]Record, error) {
	in, err := p.find(db)
	if err != nil {
		return nil, err
	}
	return in.list(db, o)
}

// GetOptions are the options for [Get].
type GetOptions struct {
	Reveal bool // include the payload, headers and recipient, which are otherwise empty
}

// Get returns one record. If it does not exist, the error wraps gorm.ErrRecordNotFound.
func Get(db *gorm.DB, id int64, o GetOptions) (Record, error) { return Plugin{}.Get(db, id, o) }

// Get is like the package-level [Get] but uses the plugin's table.
func (p Plugin) Get(db *gorm.DB, id int64, o GetOptions) (Record, error) {
	in, err := p.find(db)
	if err != nil {
		return Record{}, err
	}
	return in.get(db, id, o.Reveal)
}

// Count returns the number of records that match f, up to f.Limit, for example to preview a
// [Redrive] or [Cancel]. Unless f sets IDs or IdempotencyKey, it scans the same records as [List],
// until it reaches f.Limit.
func Count(db *gorm.DB, f Filter) (int64, error) { return Plugin{}.Count(db, f) }

// Count is like the package-level [Count] but uses the plugin's table.
func (p Plugin) Count(db *gorm.DB, f Filter) (int64, error) {
	in, err := p.find(db)
	if err != nil {
		return 0, err
	}
	selection, err := in.selection(f)
	if err != nil {
		return 0, err
	}
	n, err := in.store.Count(db, selection, f.Limit)
	return n, wrap("count", err)
}

const (
	defaultPage = 50
	maxPage     = 1000
)

func (in *installation) list(db *gorm.DB, o ListOptions) ([]Record, error) {
	setDefault(&o.Filter.Limit, defaultPage)
	selection, err := in.selection(o.Filter)
	switch {
	case err != nil:
		return nil, err
	case o.Filter.Limit > maxPage:
		return nil, check.Invalid(
			"filter: Limit is %d, must be at most %d", o.Filter.Limit, maxPage)
	}
	after, err := o.position(selection)
	if err != nil {
		return nil, err
	}
	records, _, err := store.List[Record](
		in.store, db, selection, after, o.Filter.Limit, o.Reveal, 0,
	)
	return records, wrap("list", err)
}

// position returns the position of the last record of the previous page in the order of the list.
func (o ListOptions) position(f store.Filter) (store.Position, error) {
	last := store.Position{ID: o.After.ID, Topic: o.After.Topic, DueAt: o.After.DueAt}
	if o.After.DeadAt != nil {
		last.DeadAt = *o.After.DeadAt
	}
	switch {
	case last.ID < 0:
		return last, check.Invalid("After.ID is %d, must not be negative", last.ID)
	case last.ID > 0 && (f.Unfinished() && last.Topic == "" || f.Unsent() && last.DeadAt.IsZero()):
		return last, check.Invalid(
			"After: record %d does not match this filter; start from the first page",
			last.ID,
		)
	}
	return last, nil
}

func (in *installation) get(db *gorm.DB, id int64, reveal bool) (Record, error) {
	records, err := in.list(db, ListOptions{Filter: Filter{IDs: []int64{id}}, Reveal: reveal})
	if err == nil && len(records) == 0 {
		err = fmt.Errorf("outbox: record %d: %w", id, gorm.ErrRecordNotFound)
	}
	if err != nil {
		return Record{}, err
	}
	return records[0], nil
}

// SearchOptions selects the records that [Search] returns. Set Text, Filter or both.
type SearchOptions struct {
	// Text is matched exactly against the record ID, message ID, idempotency key and ordering key.
	Text string
	// Recipients also matches Text against recipients. Recipients are personal data, so set it only
	// for users who may see them.
	//
	// An email address or a phone number matches in any spelling, as it does for [Redact]. No index
	// supports that. Filter.Recipient matches exactly and can use one.
	Recipients bool
	// Filter selects the records. Its Limit is the page size, from 1 to 1000, and defaults to 50.
	Filter Filter
	// After is the previous result's Next, or zero to start a search.
	After Record
	// Reveal includes the payload, headers and recipient, which are otherwise empty.
	Reveal bool
}

// SearchResult is one page of results from [Search].
type SearchResult struct {
	// Records are the matches, in the same order as in [List].
	Records []Record
	// Next is the After value that continues the search. Its ID is zero if the search is complete.
	Next Record
	// Since is set if the search ran out of time. It has covered every message enqueued since then.
	Since time.Time
}

// searchFor is how long a search reads the table before it returns what it has found.
const searchFor = 500 * time.Millisecond

// Search is like [List] but stops scanning after half a second, and returns what it has found. The
// result says how far it got and how to continue. Only a scan of unfinished records, for Statuses
// that are all pending or processing, runs to its end. A search for a message ID also uses the time
// in the ID, so it can return an old record that a later page has again.
//
// With an index on (recipient, id) or (ordering_key, id), it finds all matches in one call. The
// outbox creates neither, because every index slows down every message. The first does not help if
// Text is an email address or a phone number; use Filter.Recipient then.
func Search(db *gorm.DB, o SearchOptions) (SearchResult, error) { return Plugin{}.Search(db, o) }

// Search is like the package-level [Search] but uses the plugin's table.
func (p Plugin) Search(db *gorm.DB, o SearchOptions) (SearchResult, error) {
	in, err := p.find(db)
	if err != nil {
		return SearchResult{}, err
	}
	setDefault(&o.Filter.Limit, defaultPage)
	o.Text = strings.TrimSpace(o.Text)
	if o.Text != "" {
		return in.searchText(db, o)
	}
	return in.search(db, o, "")
}

// search searches by the filter, and by a text that is an ordering key or a recipient.
func (in *installation) search(
	db *gorm.DB, o SearchOptions, text string,
) (found SearchResult, err error) {
	selection, err := in.selection(o.Filter)
	switch {
	case err != nil:
		return found, err
	case o.Filter.Limit > maxPage:
		return found, check.Invalid(
			"search: Limit is %d, must be at most %d", o.Filter.Limit, maxPage)
	case o.After.ID < 0:
		return found, check.Invalid("After.ID is %d, must not be negative", o.After.ID)
	}
	selection.Named = text
	selection.NamedMessage = messageID(text)
	selection.NamedRecipient = o.Recipients
	if o.Recipients {
		selection.Address = spellingsOf(text)
	}
	if selection.Indexed() {
		return in.searchIndex(db, o, selection)
	}
	records, to, err := store.Search[Record](
		in.store, db, selection, o.After.ID, o.Filter.Limit, o.Reveal, searchFor,
	)
	found.Records = records
	if n := len(records); n == o.Filter.Limit {
		found.Next = records[n-1]
		return found, wrap("search", err)
	}
	found.Next.ID, found.Since = to.Next, to.Since
	// A UUIDv7 usually has the time of the enqueue, which finds an old message at once. That is
	// only a guess if the application chose the ID, so the search still continues where it stopped.
	id, _ := uuid.Parse(cmp.Or(selection.MessageID, selection.NamedMessage))
	if err == nil && len(records) == 0 && to.Next != 0 && o.After.ID == 0 && id.Version() == 7 {
		selection.EnqueuedBy = time.Unix(id.Time().UnixTime())
		found.Records, _, err = store.Search[Record](
			in.store, db, selection, to.Next, 1, o.Reveal, searchFor,
		)
	}
	return found, wrap("search", err)
}

// searchIndex lists records that an index finds.
func (in *installation) searchIndex(
	db *gorm.DB, o SearchOptions, selection store.Filter,
) (found SearchResult, err error) {
	after, err := ListOptions{After: o.After}.position(selection)
	if err != nil {
		return found, err
	}
	records, stopped, err := store.List[Record](
		in.store, db, selection, after, o.Filter.Limit, o.Reveal, searchFor,
	)
	found.Records = records
	if n := len(records); n == o.Filter.Limit {
		found.Next = records[n-1]
	} else if stopped.ID != 0 {
		found.Next, found.Since = Record{ID: stopped.ID, DeadAt: &stopped.DeadAt}, stopped.DeadAt
	}
	return found, wrap("search", err)
}

// searchText searches by a text of which it is not known what it is. The first result begins with
// the records that have it as their id or as their idempotency key.
func (in *installation) searchText(db *gorm.DB, o SearchOptions) (SearchResult, error) {
	if err := check.Text("Text", o.Text, maxRecipient); err != nil {
		return SearchResult{}, err
	}
	if !o.Filter.selects() {
		o.Filter.All = true
	}
	var first []Record
	for _, f := range o.exact() {
		exact := o
		exact.Filter = f
		found, err := in.search(db, exact, "")
		if err != nil {
			return found, err
		}
		first = append(first, found.Records...)
	}
	found, err := in.search(db, o, o.Text)
	found.Records = slices.DeleteFunc(found.Records, func(r Record) bool {
		return slices.ContainsFunc(first, func(f Record) bool { return f.ID == r.ID })
	})
	found.Records = append(first, found.Records...)
	return found, err
}

// messageID returns a text as a message id, or nothing if it is none.
func messageID(text string) string {
	id, err := uuid.Parse(text)
	if err != nil || len(text) > len(uuid.Nil.String()) { // with or without hyphens
		return ""
	}
	return id.String()
}

// exact returns the filters that find the text by an index. A continued search has used them.
func (o SearchOptions) exact() (filters []Filter) {
	if o.After.ID != 0 {
		return nil
	}
	f := o.Filter
	f.All = false
	if id, err := strconv.ParseInt(o.Text, 10, 64); err == nil && id > 0 && f.IDs == nil {
		f.IDs = []int64{id}
		filters = append(filters, f)
		f.IDs = nil
	}
	if len([]rune(o.Text)) <= maxName && f.IdempotencyKey == "" {
		f.IdempotencyKey = o.Text
		filters = append(filters, f)
	}
	return filters
}

// Explain describes in one sentence why a message has not been sent and when that will change,
// followed by one sentence for each failed attempt in its History. The result contains neither the
// payload nor the recipient. If the record does not exist, the error wraps gorm.ErrRecordNotFound.
func Explain(db *gorm.DB, id int64) (string, error) {
	return Plugin{}.Explain(db, id)
}

// Explain is like the package-level [Explain] but uses the plugin's table.
func (p Plugin) Explain(db *gorm.DB, id int64) (string, error) {
	in, err := p.find(db)
	if err != nil {
		return "", err
	}
	r, err := in.get(db, id, false)
	if err != nil {
		return "", err
	}
	now, err := p.Now(db)
	if err != nil {
		return "", err
	}
	table := in.plugin.Table
	if table == DefaultTable {
		table = ""
	}
	text, err := explain.Describe(in.store, db, table, r.explained(), now)
	return text, wrap("explain", err)
}

func (r Record) explained() explain.Record {
	e := explain.Record{
		ID: r.ID, Topic: r.Topic, Type: r.Type, TenantID: r.TenantID, OrderingKey: r.OrderingKey,
		CopyID: r.CopyID, Status: r.Status, Attempts: r.Attempts, MaxAttempts: r.MaxAttempts,
		BlocksKey: r.BlocksKey, LeaseOwner: r.LeaseOwner, LastErrorCategory: r.LastErrorCategory,
		LastErrorCode: r.LastErrorCode, LastErrorText: r.LastErrorText, ReportCode: r.ReportCode,
		ReportStatus: (*string)(r.ReportStatus), DueAt: r.DueAt, DueBeforeHold: r.DueBeforeHold,
		ExpiresAt: r.ExpiresAt, LeasedUntil: r.LeasedUntil, FailingSince: r.FailingSince,
		SentAt: r.SentAt, DeadAt: r.DeadAt, ReportAt: r.ReportAt, RedactedAt: r.RedactedAt,
		UnknownSince: r.UnknownSince,
	}
	for _, a := range r.History {
		e.History = append(e.History, explain.Attempt(a))
	}
	return e
}

// Now returns the current time on the database clock, which all times in records, filters and
// pauses refer to.
func Now(db *gorm.DB) (time.Time, error) { return Plugin{}.Now(db) }

// Now is like the package-level [Now] but uses the plugin's table.
func (p Plugin) Now(db *gorm.DB) (time.Time, error) {
	in, err := p.find(db)
	if err != nil {
		return time.Time{}, err
	}
	now, err := in.store.Clock(db, 0)
	return now, wrap("read the clock", err)
}
