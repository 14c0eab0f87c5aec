package outbox

import (
	"encoding/json"
	"time"

	"github.com/gorm-outbox/outbox/internal/check"
	"github.com/gorm-outbox/outbox/internal/store"
	"github.com/gorm-outbox/outbox/policy"
	"gorm.io/gorm"
)

// TopicStats contains the statistics of a topic. In JSON, its fields have snake_case names, and
// durations are numbers of seconds.
type TopicStats struct {
	// Topic is the name of the topic.
	Topic string `json:"topic"`
	// Due counts pending records that are due now. This includes messages whose ExpiresAt has
	// passed, until a processor marks them as expired, which it does not while the topic is held.
	Due int64 `json:"due"`
	// Scheduled counts pending records that are due later, for a first attempt or a retry.
	Scheduled int64 `json:"scheduled"`
	// Retrying counts those of the pending records that have been attempted before.
	Retrying int64 `json:"retrying"`
	// Processing counts records with a valid lease.
	Processing int64 `json:"processing"`
	// LeaseExpired counts processing records whose lease has expired, because a worker died. They
	// will be claimed again.
	LeaseExpired int64 `json:"lease_expired"`
	// Recent counts records that were enqueued in the last hour, in any status.
	Recent int64 `json:"recent"`
	// RecentSent counts the recent records that were sent, except those that [Plugin].DeleteSent
	// removed.
	RecentSent int64 `json:"recent_sent"`
	// RecentBounced counts the recent records that the provider reported as bounced; see
	// [RecordReport].
	RecentBounced int64 `json:"recent_bounced"`
	// Rejected counts rejected records that have not been redriven or purged, except those that
	// [TopicConfig].Before dropped.
	Rejected int64 `json:"rejected"`
	// Failed counts failed records that have not been redriven or purged.
	Failed int64 `json:"failed"`
	// Blocked counts pending messages that wait behind a dead message of their ordering key. They
	// count neither as Due nor as Scheduled.
	Blocked int64 `json:"blocked"`
	// BlockedKeys counts ordering keys that wait until a dead message is redriven or cancelled; see
	// [TopicConfig].OnDead.
	BlockedKeys int64 `json:"blocked_keys"`
	// OldestDue is how long the oldest due record has been due. Alert on this value, too. Zero: no
	// record is due. A record that waits for a retry is not due, so this stays low while a provider
	// refuses everything.
	OldestDue time.Duration `json:"oldest_due_seconds"`

	// Failing counts messages that an attempt has failed to send, and that have not ended. They
	// wait for a retry, or are being sent again. [Failing] groups them by cause.
	Failing int64 `json:"failing"`
	// OldestFailing is how long ago the first of the failing messages was first due. It grows until
	// the message is sent or ends. Alert on this value. Zero: nothing fails.
	OldestFailing time.Duration `json:"oldest_failing_seconds"`
	// FailingCategory and FailingCode are the most frequent cause among the 1,000 failing messages
	// that wait longest. FailingCode may be empty.
	FailingCategory string `json:"failing_category"`
	FailingCode     string `json:"failing_code"` // see FailingCategory

	// Capped reports that counting stopped at 100,000 due records or at 100,000 that are due later.
	// Due, Scheduled, Retrying, Processing, LeaseExpired and Failing may then be too low, but not
	// OldestDue and OldestFailing.
	Capped bool `json:"capped"`
	// RecentCapped reports that at least 100,000 records of all topics were enqueued in the last
	// hour. Recent and RecentSent then count only the newest of them.
	RecentCapped bool `json:"recent_capped"`
	// DeadCapped reports that [StatsUpTo] counted only the dead records of all topics that died
	// last. Rejected, Failed and BlockedKeys may then be too low.
	DeadCapped bool `json:"dead_capped"`

	// Held reports that the topic is held: no messages are delivered, and a growing OldestDue is
	// expected. It becomes false if no message is tried within five minutes after HeldUntil.
	Held bool `json:"held"`
	// HeldUntil is when delivery is tried again. Nil: an operator paused the topic until [Resume].
	HeldUntil *time.Time `json:"held_until"`
	// HeldReason is the reason for the hold; see [LaneState].
	HeldReason policy.HoldReason `json:"held_reason"`
	// HeldTenants counts the tenants that are held separately; see [Lanes]. Their due messages
	// count as Scheduled.
	HeldTenants int64 `json:"held_tenants"`

	// RatePerSecond is the [TopicConfig].Rate of the topic, or of each of its tenants. Processors
	// store it when they deliver; after a day without a message, it may be forgotten. Zero: none.
	RatePerSecond float64 `json:"rate_per_second"`

	// Unserved reports that messages have waited for over a minute, no lease is valid, and no
	// processor of the topic is alive; see [Workers]. Alert on this value. It stays false if that
	// cannot be known: if the last attempt came from a processor without a heartbeat, or if the
	// role may not read the table of workers.
	Unserved bool `json:"unserved"`
	// LastServedAt is the last heartbeat or attempt of an Unserved topic. Nil: none is known, or
	// the topic is not Unserved.
	LastServedAt *time.Time `json:"last_served_at"`
}

// MarshalJSON encodes durations in seconds.
func (t TopicStats) MarshalJSON() ([]byte, error) {
	type fields TopicStats
	return json.Marshal(struct {
		fields
		OldestDue     float64 `json:"oldest_due_seconds"`
		OldestFailing float64 `json:"oldest_failing_seconds"`
	}{fields(t), t.OldestDue.Seconds(), t.OldestFailing.Seconds()})
}

// UnmarshalJSON decodes the output of MarshalJSON.
func (t *TopicStats) UnmarshalJSON(data []byte) error {
	type fields TopicStats
	v := struct {
		*fields
		OldestDue     float64 `json:"oldest_due_seconds"`
		OldestFailing float64 `json:"oldest_failing_seconds"`
	}{fields: (*fields)(t)}
	err := json.Unmarshal(data, &v)
	t.OldestDue = time.Duration(v.OldestDue * float64(time.Second))
	t.OldestFailing = time.Duration(v.OldestFailing * float64(time.Second))
	return err
}

// Stats returns statistics for each topic, ordered by name. If no processor serves a topic, it is
// Unserved, and its OldestDue grows.
//
// For each topic, Stats reads at most 200,000 records that have not ended. It also reads at most
// 100,000 records that were enqueued in the last hour, for all topics together. Rejected and Failed
// are exact, and their cost grows with the number of records that ended unsent and have not been
// purged. Topics are counted one after another, not in one snapshot.
func Stats(db *gorm.DB) ([]TopicStats, error) {
	return Plugin{}.Stats(db)
}

// Stats is like the function [Stats], for the plugin's table.
func (p Plugin) Stats(db *gorm.DB) ([]TopicStats, error) { return p.stats(db, 0, true) }

// Backlog is like [Stats] without the counts of recent records, which take most of its time while
// many messages are enqueued. It leaves out topics whose messages have all been sent. It suits
// metrics.
func Backlog(db *gorm.DB) ([]TopicStats, error) { return Plugin{}.Backlog(db) }

// Backlog is like the function [Backlog], for the plugin's table.
func (p Plugin) Backlog(db *gorm.DB) ([]TopicStats, error) { return p.stats(db, 0, false) }

// StatsUpTo is like [Stats], but stops each count at a limit of 1 to 100,000 records. This includes
// the count of dead records. A limit of 10,000 suits pages that refresh every few seconds.
func StatsUpTo(db *gorm.DB, limit int) ([]TopicStats, error) {
	return Plugin{}.StatsUpTo(db, limit)
}

// StatsUpTo is like the function [StatsUpTo], for the plugin's table.
func (p Plugin) StatsUpTo(db *gorm.DB, limit int) ([]TopicStats, error) {
	if limit < 1 || limit > store.CountLimit {
		return nil, check.Invalid(
			"stats: the limit is %d, must be 1 to %d", limit, store.CountLimit)
	}
	return p.stats(db, limit, true)
}

func (p Plugin) stats(db *gorm.DB, limit int, recent bool) ([]TopicStats, error) {
	in, err := p.find(db)
	if err != nil {
		return nil, err
	}
	found, err := in.store.Stats(db, limit, recent)
	var stats []TopicStats
	for _, t := range found {
		stats = append(stats, TopicStats(t))
	}
	return stats, wrap("stats", err)
}

// MinuteStats counts the attempts of a topic in one minute. In JSON, its fields have snake_case
// names.
type MinuteStats struct {
	// Topic is the name of the topic.
	Topic string `json:"topic"`
	// Minute is the beginning of the minute, by the database clock.
	Minute time.Time `json:"minute"`
	// Sent counts messages that their provider accepted.
	Sent int64 `json:"sent"`
	// Failed counts attempts that failed, whether there is another one or not.
	Failed int64 `json:"failed"`
}

// StatsByMinute returns what the processors of the outbox have done in the last minutes, oldest
// minute first. Minutes in which a topic had no attempts are missing. last is at most 24 hours, for
// which the counts are kept.
//
// Each [Processor.Run] adds its counts every ten seconds, and at its end. A minute can therefore
// contain attempts of the last ten seconds before it. Counts that the database does not take at
// once are lost.
func StatsByMinute(db *gorm.DB, last time.Duration) ([]MinuteStats, error) {
	return Plugin{}.StatsByMinute(db, last)
}

// StatsByMinute is like the function [StatsByMinute], for the plugin's table.
func (p Plugin) StatsByMinute(db *gorm.DB, last time.Duration) ([]MinuteStats, error) {
	in, err := p.find(db)
	if err != nil {
		return nil, err
	}
	if last <= 0 || last > store.KeepMinutes {
		return nil, check.Invalid("stats: the time is %v, must be above 0 and at most 24h", last)
	}
	found, err := in.store.Minutes(db, last)
	var stats []MinuteStats
	for _, m := range found {
		stats = append(stats, MinuteStats(m))
	}
	return stats, wrap("stats", err)
}

// TenantShares says who enqueued the newest messages of a topic. In JSON, its fields have
// snake_case names.
type TenantShares struct {
	// Messages is how many of the newest messages of the topic were counted.
	Messages int64 `json:"messages"`
	// Since is when the first of them was enqueued. Zero: there are none.
	Since time.Time `json:"since"`
	// Tenants are the ten tenants with most of them, largest share first.
	Tenants []TenantShare `json:"tenants"`
}

// TenantShare counts the messages of a tenant.
type TenantShare struct {
	// TenantID is the tenant. Empty if the application has none.
	TenantID string `json:"tenant_id"`
	// Messages is the number of its messages.
	Messages int64 `json:"messages"`
	// Waiting is how many of them have not ended.
	Waiting int64 `json:"waiting"`
}

// topTenants is how many tenants TopTenants returns.
const topTenants = 10

// TopTenants finds the tenants that flood a topic. It counts the messages of the topic among the
// 100,000 that were last enqueued for all topics. To stop or slow a tenant, see [Pause] and
// [TopicConfig].PerTenant.
func TopTenants(db *gorm.DB, topic string) (TenantShares, error) {
	return Plugin{}.TopTenants(db, topic)
}

// TopTenants is like the function [TopTenants], for the plugin's table.
func (p Plugin) TopTenants(db *gorm.DB, topic string) (TenantShares, error) {
	in, err := p.find(db)
	if err != nil {
		return TenantShares{}, err
	}
	if err := checkTopicName(topic); err != nil {
		return TenantShares{}, err
	}
	found, err := in.store.TopTenants(db, topic, topTenants)
	shares := TenantShares{Messages: found.Messages, Since: found.Since}
	for _, t := range found.Tenants {
		shares.Tenants = append(shares.Tenants, TenantShare(t))
	}
	return shares, wrap("top tenants", err)
}

// FailureGroup counts dead or failing messages that have the same topic, type, category and code.
// In JSON, its fields have snake_case names.
type FailureGroup struct {
	// Topic is the topic of the messages.
	Topic string `json:"topic"`
	// Type is the type of the messages. Empty if they have none.
	Type string `json:"type"`
	// Category is the category of the last failed attempt.
	Category string `json:"category"`
	// Code is the code of the last failed attempt. Empty if the error had none, which Filter.NoCode
	// selects.
	Code string `json:"code"`
	// Count is the number of messages.
	Count int64 `json:"count"`
	// First is when the first of them died. For [Failing], it is when the first of them was first
	// due.
	First time.Time `json:"first"`
	// Last is when the last of them died, or was first due.
	Last time.Time `json:"last"`
	// SampleID is the id of one of the newest records, for [Get] and [Explain].
	SampleID int64 `json:"sample_id"`
	// Capped reports that Failures stopped counting at the Limit of its filter, so that older dead
	// messages are not counted. All groups of a call have the same value.
	Capped bool `json:"capped"`
}

// Failures groups the dead messages that match a filter by their cause, largest group first. Dead
// messages are the rejected and failed ones. Filter{All: true} selects all of them. To send the
// messages of a group again, pass its fields to [Redrive] as a filter. Like [Redrive], Failures
// leaves out messages that [TopicConfig].Before has dropped, unless the filter names them.
//
// Failures counts at most f.Limit messages, beginning with the last that died. Zero: 100,000. It
// reads only records that ended unsent.
func Failures(db *gorm.DB, f Filter) ([]FailureGroup, error) { return Plugin{}.Failures(db, f) }

// Failures is like the function [Failures], for the plugin's table.
func (p Plugin) Failures(db *gorm.DB, f Filter) ([]FailureGroup, error) {
	in, err := p.find(db)
	if err != nil {
		return nil, err
	}
	selection, err := in.failuresSelection(f)
	if err != nil {
		return nil, err
	}
	found, err := in.store.Failures(db, selection, f.Limit)
	return failureGroups(found), wrap("failures", err)
}

// Failing groups the messages that an attempt has failed to send, and that have not ended, by the
// cause of their last failure. The largest group comes first. While a provider is down, its
// messages are here: they wait for their next attempt and die only when no attempts are left.
//
// The times of a group are those at which its messages were first due. Of each topic, Failing
// counts the messages that wait longest, at most f.Limit. Zero: 100,000. Filter{All: true} selects
// all.
func Failing(db *gorm.DB, f Filter) ([]FailureGroup, error) { return Plugin{}.Failing(db, f) }

// Failing is like the function [Failing], for the plugin's table.
func (p Plugin) Failing(db *gorm.DB, f Filter) ([]FailureGroup, error) {
	in, err := p.find(db)
	if err != nil {
		return nil, err
	}
	err = f.onlyStatuses("Failing counts pending and processing records", func(s Status) bool {
		return !s.Terminal()
	})
	if err != nil {
		return nil, err
	}
	selection, err := in.selection(f)
	if err != nil {
		return nil, err
	}
	found, err := in.store.Failing(db, selection, f.Limit)
	return failureGroups(found), wrap("failing", err)
}

func failureGroups(found []store.FailureGroup) (groups []FailureGroup) {
	for _, group := range found {
		groups = append(groups, FailureGroup(group))
	}
	return groups
}

func (in *installation) failuresSelection(f Filter) (store.Filter, error) {
	err := f.onlyStatuses("Failures counts rejected and failed records", Status.Dead)
	if err != nil {
		return store.Filter{}, err
	}
	selection, err := in.failed(f)
	if f.Statuses == nil {
		selection.Statuses = []Status{StatusRejected, StatusFailed}
	}
	return selection, err
}
