package store

import (
	"slices"
	"strings"
	"time"

	"github.com/gorm-outbox/outbox/policy"
	"gorm.io/gorm"
)

// Filter selects the records that match all fields that are set. It has been validated. Tenant
// always counts as set, unless AnyTenant is true.
type Filter struct {
	IDs            []int64         // any of these records
	IDFrom         int64           // this one or a higher one
	Topic          string          // exactly
	Type           string          // exactly
	Tenant         string          // as its column returns it
	AnyTenant      bool            // ignores Tenant
	MessageID      string          // in lower case
	EnqueuedBy     time.Time       // leaves out records that were enqueued much later
	IdempotencyKey string          // exactly
	OrderingKey    string          // exactly
	Recipient      string          // exactly
	Mailbox        string          // also any recipient with this e-mail address, in any case
	Report         string          // status of the delivery report
	ExceptTopics   []string        // none of these
	Unredacted     bool            // has its content
	Named          string          // the ordering key, or what the next two fields allow
	NamedMessage   string          // Named as a message id; empty: it is none
	NamedRecipient bool            // Named can be the recipient
	NamedMailbox   string          // Named as an e-mail address; see Mailbox
	BlocksKey      bool            // dead, and blocks its ordering key
	Statuses       []policy.Status // any of these
	Category       string          // of the last failure
	Code           string          // of the last failure
	Unsuppressed   bool            // not dropped by the application
	NoCode         bool            // the last failure, if any, has no code
	EnqueuedFrom   time.Time       // inclusive
	EnqueuedTo     time.Time       // exclusive
	EndedFrom      time.Time       // inclusive
	EndedTo        time.Time       // exclusive
}

// The planner uses a partial index only if the statement contains its predicate.

// The predicates of the indexes that a claim uses. A dead record that blocks its ordering key stays
// in the second index, where it blocks the records behind it.
const (
	unordered = `ordering_key IS NULL AND sent_at IS NULL AND dead_at IS NULL`
	ordered   = `ordering_key IS NOT NULL AND sent_at IS NULL AND (dead_at IS NULL OR blocks_key)`
)

// keyed selects the unfinished records with ordering keys.
const keyed = `ordering_key IS NOT NULL AND sent_at IS NULL AND dead_at IS NULL`

// unfinished selects records that have not ended, with or without an ordering key.
const unfinished = "sent_at IS NULL AND dead_at IS NULL"

// failing selects records that an attempt has failed to send, and that have not ended. Workers of
// commit be76d6c do not clear failing_since when a record ends.
const failing = "failing_since IS NOT NULL AND " + unfinished

// Unfinished reports whether the filter selects only records that have not ended.
func (f Filter) Unfinished() bool {
	return f.only(func(s policy.Status) bool { return !s.Terminal() })
}

// Unsent reports whether the filter selects only records that ended unsent. These are in the index
// of dead records.
func (f Filter) Unsent() bool {
	return f.only(func(s policy.Status) bool { return s.Terminal() && s != policy.StatusSent })
}

// few reports whether an index finds the selected records by their ids or keys.
func (f Filter) few() bool { return f.IDs != nil || f.IdempotencyKey != "" }

// Indexed reports whether an index of the outbox finds the selected records, so that a list of them
// is fast in a table of any size.
func (f Filter) Indexed() bool { return f.few() || f.Unfinished() || f.Unsent() }

func (f Filter) only(kind func(policy.Status) bool) bool {
	return len(f.Statuses) > 0 &&
		!slices.ContainsFunc(f.Statuses, func(s policy.Status) bool { return !kind(s) })
}

// ended returns the SQL expression for the time at which the selected records ended. Where possible
// it is an indexed column.
func (f Filter) ended() string {
	if f.Unsent() {
		return "dead_at"
	}
	return "coalesce(sent_at, dead_at)"
}

// condition is one term of a WHERE clause.
type condition struct {
	sql  string
	args []any
}

// conditions returns the terms of a filter.
func (s *Store) conditions(f Filter) (terms []condition) {
	add := func(set bool, sql string, args ...any) {
		if set {
			terms = append(terms, condition{sql, args})
		}
	}
	equal := func(column, value string) { add(value != "", column+" = ?", value) }
	since := func(term string, t time.Time) { add(!t.IsZero(), term, s.engine.param(t)) }
	add(f.IDFrom > 0, "id >= ?", f.IDFrom)
	equal("topic", f.Topic)
	equal("type", f.Type)
	add(f.MessageID != "", "message_id IN (?, ?)", spellings(f.MessageID)...)
	equal("idempotency_key", f.IdempotencyKey)
	equal("ordering_key", f.OrderingKey)
	add(len(f.ExceptTopics) > 0, "topic NOT IN ?", f.ExceptTopics)
	if f.Recipient != "" {
		terms = append(terms, addressedTo(f.Recipient, f.Mailbox))
	}
	equal("report_status", f.Report)
	add(f.Unredacted, "redacted_at IS NULL")
	if f.Named != "" {
		terms = append(terms, f.named())
	}
	add(f.BlocksKey, "blocks_key")
	equal("last_error_category", f.Category)
	equal("last_error_code", f.Code)
	add(f.Unsuppressed, "coalesce(last_error_category, '') <> ?", policy.CategorySuppressed)
	add(f.NoCode, "coalesce(last_error_code, '') = ''")
	since("created_at >= ?", f.EnqueuedFrom)
	since("created_at < ?", f.EnqueuedTo)
	since(f.ended()+" >= ?", f.EndedFrom)
	since(f.ended()+" < ?", f.EndedTo)
	add(len(f.Statuses) > 0, "status IN ?", f.Statuses)
	add(f.Unsent(), "dead_at IS NOT NULL")
	add(f.Unfinished(), unfinished)
	add(!f.AnyTenant, s.sql[tenantTerm], f.Tenant)
	add(f.AnyTenant && f.IdempotencyKey != "", s.sql[anyTenantTerm])
	if f.IDs != nil {
		terms = append(terms, s.withIDs(f.IDs))
	}
	return terms
}

// escapeLike escapes the wildcards of a pattern.
var escapeLike = strings.NewReplacer("!", "!!", "%", "!%", "_", "!_")

// addressedTo selects a recipient and, unless mailbox is empty, each spelling of that address.
func addressedTo(recipient, mailbox string) condition {
	if mailbox == "" {
		return condition{"recipient = ?", []any{recipient}}
	}
	return condition{
		"(recipient = ? OR lower(recipient) = lower(?) " +
			"OR lower(recipient) LIKE lower(?) ESCAPE '!')",
		[]any{recipient, mailbox, "%<" + escapeLike.Replace(mailbox) + ">"},
	}
}

// named selects the records that a person may mean by a text.
func (f Filter) named() condition {
	named := condition{"ordering_key = ?", []any{f.Named}}
	if f.NamedMessage != "" {
		named.sql += " OR message_id IN (?, ?)"
		named.args = append(named.args, spellings(f.NamedMessage)...)
	}
	if f.NamedRecipient {
		to := addressedTo(f.Named, f.NamedMailbox)
		named = condition{named.sql + " OR " + to.sql, append(named.args, to.args...)}
	}
	named.sql = "(" + named.sql + ")"
	return named
}

// withIDs selects records by id. The number of ids is not limited.
func (s *Store) withIDs(ids []int64) condition {
	return condition{s.sql[idsTerm], []any{s.engine.idsParam(ids)}}
}

// onPrimary is the setting that makes dbresolver send a query to the primary. A replica may not
// have an operator's last change yet.
const onPrimary = "gorm:db_resolver:write"

// where adds conditions to a query of the outbox's table.
func (s *Store) where(db *gorm.DB, terms []condition) *gorm.DB {
	db = db.Set(onPrimary, struct{}{}).Table(s.options.Table)
	for _, term := range terms {
		db = db.Where(term.sql, term.args...)
	}
	return db
}

// byIDs restricts a query to records with these ids, for a statement that locks them. MySQL would
// scan a small table instead. At REPEATABLE READ, that locks every record and gap, and other
// enqueues would wait until the caller's transaction ends.
func (s *Store) byIDs(query *gorm.DB, ids []int64) *gorm.DB {
	if s.sql[idsFrom] != "" {
		query = query.Table(s.sql[idsFrom])
	}
	term := s.withIDs(ids)
	return query.Where(term.sql, term.args...)
}

// Count returns the number of selected records, at most limit. A limit of zero means no limit.
func (s *Store) Count(db *gorm.DB, f Filter, limit int) (int64, error) {
	if f.Unsent() {
		return s.countUnsent(db, f, s.conditions(f), s.newestDead(f), limit)
	}
	return s.countAtMost(db, s.conditions(f), limit)
}

// spellings returns a message id with and without hyphens, as rows from SQL have it on SQLite.
func spellings(id string) []any { return []any{id, strings.ReplaceAll(id, "-", "")} }
