package outbox

import (
	"time"

	"github.com/gorm-outbox/outbox/internal/check"
	"github.com/gorm-outbox/outbox/internal/store"
	"github.com/gorm-outbox/outbox/policy"
	"gorm.io/gorm"
)

// Lane identifies a unit of delivery that can be held: a topic, or a topic for one tenant or for
// one type of messages. Its state is stored in the database and applies to all processes.
type Lane struct {
	Topic    string `json:"topic"`     // required; the topic need not have messages yet
	TenantID string `json:"tenant_id"` // empty: all tenants
	// Type is the type of the messages, such as a newsletter, while the others of the topic go on.
	// Only [Pause] holds a type. Workers of commit be76d6c deliver it nevertheless. Empty: all
	// types.
	Type string `json:"type"`
}

// PauseOptions sets how long [Pause] holds a lane. If neither Until nor For is set, the pause lasts
// until [Resume].
type PauseOptions struct {
	Until time.Time     // end of the pause, by the database clock
	For   time.Duration // duration of the pause, instead of Until
	Note  string        // who paused it and why, for other operators; at most 200 characters
}

// Pause stops the delivery of a topic, or of a topic for one tenant, in all processes. No attempt
// starts later than one PollInterval after Pause has returned. Attempts that have started finish
// normally.
//
// Waiting messages keep their position, attempts and due time, and can still be cancelled. A
// message whose ExpiresAt passes during the pause is not sent; it expires when the pause ends.
//
// A second Pause replaces the first. Pause returns [ErrNotInstalled] or [ErrInvalid] if it is
// called incorrectly.
func Pause(db *gorm.DB, lane Lane, o PauseOptions) error { return Plugin{}.Pause(db, lane, o) }

// Pause is like the function [Pause], for the plugin's table.
func (p Plugin) Pause(db *gorm.DB, lane Lane, o PauseOptions) error {
	in, err := p.find(db)
	if err != nil {
		return err
	}
	id, err := in.laneID(lane, o.validate()...)
	if err != nil {
		return err
	}
	until, err := in.pauseEnd(db, o)
	if err == nil {
		err = in.store.Pause(db, id, until, o.Note)
	}
	return wrap("pause", err)
}

// pauseEnd returns when a pause ends, by the database clock.
func (in *installation) pauseEnd(db *gorm.DB, o PauseOptions) (until time.Time, err error) {
	until = o.Until
	if o.For > 0 {
		until, err = in.store.Clock(db, o.For)
	}
	if until.IsZero() || until.After(store.Forever) {
		until = store.Forever
	}
	return until, err
}

// maxPause keeps the end of a pause within the range that a database can store.
const maxPause = 100 * 365 * 24 * time.Hour

func (o PauseOptions) validate() (found check.Problems) {
	if !o.Until.IsZero() && o.For != 0 {
		found.Addf("Until and For are both set; keep one")
	}
	if o.For < 0 || o.For > maxPause {
		found.Addf("For is %v, must be above 0 and at most %v", o.For, maxPause)
	}
	found.Add(check.Instant("Until", o.Until))
	found.Add(check.Text("Note", o.Note, maxName))
	return found
}

// Resume ends the hold of a lane and reports whether the lane was held. It ends pauses as well as
// holds that the answers of a provider caused. Resuming a topic does not resume its tenants, which
// are separate lanes. Processors notice the change within one PollInterval.
//
// The few messages that the provider itself refused keep their due times: they wait as long as it
// asked.
//
// Resume of a tenant makes the waiting messages due again in short transactions, and waits for
// those that another transaction has locked. If it returns an error, the lane itself may be
// resumed: call it again for the remaining messages.
func Resume(db *gorm.DB, lane Lane) (bool, error) { return Plugin{}.Resume(db, lane) }

// Resume is like the function [Resume], for the plugin's table.
func (p Plugin) Resume(db *gorm.DB, lane Lane) (bool, error) {
	in, err := p.find(db)
	if err != nil {
		return false, err
	}
	id, err := in.laneID(lane)
	if err != nil {
		return false, err
	}
	resumed, err := in.store.Resume(db, id)
	return resumed, wrap("resume", err)
}

// LaneState describes a lane that is held.
type LaneState struct {
	Lane
	// Reason is paused, rate_limited or breaker_open, or refused if a worker of an earlier version
	// set the hold. A pause hides the other reasons.
	Reason policy.HoldReason `json:"reason"`
	// Until is the end of the hold. Nil: until Resume. In the past: one message is tried as a
	// probe, and its outcome decides whether the hold ends.
	Until *time.Time `json:"until"`
	// Note is the note of the operator who paused the lane.
	Note string `json:"note"`
}

// Lanes returns the lanes that are held, ordered by topic and tenant. Usually there are none.
func Lanes(db *gorm.DB) ([]LaneState, error) { return Plugin{}.Lanes(db) }

// Lanes is like the function [Lanes], for the plugin's table.
func (p Plugin) Lanes(db *gorm.DB) ([]LaneState, error) {
	in, err := p.find(db)
	if err != nil {
		return nil, err
	}
	found, err := in.store.Lanes(db.Statement.Context, db)
	var held []LaneState
	for _, l := range found {
		if reason, until := l.Hold(); reason != "" { // not a rate
			held = append(held, LaneState{
				Lane:   Lane{Topic: l.Topic, TenantID: l.Tenant, Type: l.Type},
				Reason: reason, Until: until, Note: l.Note,
			})
		}
	}
	return held, wrap("lanes", err)
}

// laneID validates a lane. Its error includes the problems in found.
func (in *installation) laneID(lane Lane, found ...error) (store.LaneID, error) {
	id := store.LaneID{Topic: lane.Topic, Type: lane.Type}
	wrong := check.Problems(found)
	wrong.Add(checkTopicName(lane.Topic))
	wrong.Add(check.Text("TenantID", lane.TenantID, maxName))
	wrong.Add(check.Text("Type", lane.Type, maxName))
	if lane.TenantID != "" && lane.Type != "" {
		wrong.Addf("TenantID and Type are both set; keep one")
	}
	if lane.TenantID != "" {
		tenant, err := in.tenant(lane.TenantID)
		wrong.Add(err)
		id.Tenant = tenant
	}
	return id, wrong.Err("lane")
}

// TenantRate is a rate that an operator has given a tenant; see [SetRate].
type TenantRate struct {
	Topic     string  `json:"topic"`      // of the messages
	TenantID  string  `json:"tenant_id"`  // whose messages they are
	PerSecond float64 `json:"per_second"` // messages per second; 0.001 to 1,000,000
	Note      string  `json:"note"`       // who set it and why, for other operators
}

// SetRate limits how many messages of a tenant all processes together start to deliver in a topic,
// for example because the tenant floods it. The rate holds from the next claims on, until SetRate
// is called with a PerSecond of zero. It replaces a [policy.Rate] per tenant, and applies besides
// one of the whole topic. Workers of commit be76d6c do not know it.
func SetRate(db *gorm.DB, r TenantRate) error { return Plugin{}.SetRate(db, r) }

// SetRate is like the function [SetRate], for the plugin's table.
func (p Plugin) SetRate(db *gorm.DB, r TenantRate) error {
	in, err := p.find(db)
	if err != nil {
		return err
	}
	var found check.Problems
	found.Unless(r.TenantID != "", "TenantID is empty; TopicConfig.Rate limits a whole topic")
	found.Add(check.Rate("PerSecond", r.PerSecond))
	found.Add(check.Text("Note", r.Note, maxName))
	id, err := in.laneID(Lane{Topic: r.Topic, TenantID: r.TenantID}, found...)
	if err != nil {
		return err
	}
	return wrap("set rate", in.store.SetRate(db, id, store.Thousandths(r.PerSecond), r.Note))
}

// Rates returns the rates that [SetRate] has set, ordered by topic and tenant.
func Rates(db *gorm.DB) ([]TenantRate, error) { return Plugin{}.Rates(db) }

// Rates is like the function [Rates], for the plugin's table.
func (p Plugin) Rates(db *gorm.DB) ([]TenantRate, error) {
	in, err := p.find(db)
	if err != nil {
		return nil, err
	}
	lanes, err := in.store.Lanes(db.Statement.Context, db)
	var rates []TenantRate
	for _, l := range lanes {
		if l.Rated {
			rates = append(rates, TenantRate{l.Topic, l.Tenant, l.Rate, l.Note})
		}
	}
	return rates, wrap("rates", err)
}
