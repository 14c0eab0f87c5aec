package cost

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"gorm.io/gorm"
)

// burst is the number of messages that arrive at once.
const burst = 3000

// The kinds of bursts.
var (
	plain       = columns{}
	ownKeys     = columns{"ordering_key": long("n")}
	fewKeys     = columns{"ordering_key": long("n % 50")}
	manyTenants = columns{"tenant_id": long("n % 1500")}
	fewTenants  = columns{"tenant_id": long("n % 20")}
)

// arrive returns a function that inserts due messages.
func arrive(bursts ...columns) func(d *database, t *testing.T, db *gorm.DB) {
	return func(d *database, t *testing.T, db *gorm.DB) {
		for _, kind := range bursts {
			d.insert(t, db, burst, fmt.Sprintf(d.ago, "2"), kind)
		}
		d.updateStatistics(t, db)
	}
}

// drain calls ProcessAll, which must attempt so many messages.
func drain(messages int, topic outbox.TopicConfig) entry {
	return entry{name: "ProcessAll", call: func(w *world) error {
		cfg := processorConfig(email)
		cfg.Transports, cfg.Topics = nil, map[string]outbox.TopicConfig{email: topic}
		p, err := outbox.NewProcessor(w.db, cfg)
		if err != nil {
			return err
		}
		s := p.ProcessAll(w.t.Context())
		if s.Sent+s.Retried+s.Rejected != messages || s.Errors+s.DeadLetterErrors > 0 {
			return fmt.Errorf("the summary for %d messages is %+v", messages, s)
		}
		return nil
	}}
}

var accepting = outbox.TopicConfig{Transport: outbox.TransportFunc(rig.Accept)}

// unreliable rejects some messages, and has others retried.
var unreliable = outbox.TopicConfig{
	Transport: outbox.TransportFunc(func(_ context.Context, d outbox.Delivery) (string, error) {
		switch d.ID / idGap % 20 {
		case 0:
			return "", policy.Failure{Category: policy.CategoryNumber}
		case 1:
			return "", policy.Failure{Category: policy.CategoryNetwork}
		}
		return "", nil
	}),
	Backoff:    policy.Backoff{Base: time.Hour},
	OnDead:     outbox.OnDeadBlock,
	DeadLetter: func(*gorm.DB, outbox.Record) error { return nil },
}

func TestABurstAfterAQuietTime(t *testing.T) {
	compareWithFresh(t, postgresEngine, layout{prepare: arrive(ownKeys), entries: []entry{
		{name: "Cancel by ID", call: cancelAt(10, byID)},
		{name: "Cancel by key", call: cancelAt(11, byKey)},
		{name: "Cancel by ordering key", call: cancelAt(12, byOrderingKey)},
		drain(burst-3, accepting),
	}}, whileDrained)
}

func TestBurstsWithStaleStatistics(t *testing.T) {
	rig.Long(t, "large tables")
	all, some := []entry{drain(burst, accepting)}, []entry{drain(burst, unreliable)}
	halfPaused := columns{"type": "CASE n % 2 WHEN 0 THEN 'receipt' ELSE '" + newsletter.Type + "' END"}
	half := []entry{{name: "Pause", call: pause(newsletter)}, drain(burst/2, accepting)}
	running := []entry{{name: "Run", call: run(email, 59*time.Second)}}
	keep, fair, deleting := outbox.Plugin{}, outbox.Plugin{Fair: true}, outbox.Plugin{DeleteSent: true}
	compareAll(t, onBoth, []layout{
		{"plain", keep, arrive(plain), all},
		{"a key each", keep, arrive(ownKeys), all},
		{"few keys", keep, arrive(fewKeys), all},
		{"many tenants", fair, arrive(manyTenants), all},
		{"few tenants", fair, arrive(fewTenants), all},
		{"plain, DeleteSent", deleting, arrive(plain, plain, plain), []entry{drain(3*burst, accepting)}},
		{"a key each, DeleteSent", deleting, arrive(ownKeys), all},
		{"many tenants, DeleteSent", outbox.Plugin{Fair: true, DeleteSent: true}, arrive(manyTenants), all},
		{"failures", keep, arrive(ownKeys), some},
		{"failures, DeleteSent", deleting, arrive(plain), some},
		{"a paused type", keep, arrive(halfPaused), half},
		{"a paused type, Fair", fair, arrive(halfPaused), half},
		{"Run", keep, arrive(plain, ownKeys), running},
	})
}
