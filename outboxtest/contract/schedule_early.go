package contract

import (
	"context"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/outboxtest"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

// failingEarly configures a topic with FailBeforeExpiry and a fallback, whose transport returns f.
// The fallbacks go to the returned recorder.
func failingEarly(f policy.Failure, adjust func(*outbox.TopicConfig)) (outbox.ProcessorConfig, *outboxtest.Recorder) {
	cfg, sms := withDeadLetter(fallBack)
	early := cfg.Topics[topic]
	early.FailBeforeExpiry = true
	early.Transport = outbox.TransportFunc(func(context.Context, outbox.Delivery) (string, error) { return "", &f })
	if adjust != nil {
		adjust(&early)
	}
	cfg.Topics[topic] = early
	return cfg, sms
}

// pausedTemplate is retried after exactly an hour.
var pausedTemplate = policy.Failure{
	Category: policy.CategoryTemplate, Class: policy.Transient, RetryAfter: time.Hour,
}

func checkFailBeforeExpiry(t *testing.T, db *gorm.DB) {
	install(t, db)
	cfg, sms := failingEarly(pausedTemplate, nil)
	p := newProcessor(t, db, cfg)
	round := expiring("round", time.Hour) // the retry would come a moment after the expiry
	round.IdempotencyKey = "reminder:1"
	all := ids(enqueue(t, db, round, expiring("one retry fits", 70*time.Minute), mail("no end")))
	processAll(t, p)
	require.Equal(t, []string{"round failed"}, kinds(sms.Deliveries()))
	r := record(t, db, all[0])
	requireSound(t, r)
	require.Equal(t, 1, r.Attempts)
	require.Contains(t, must(outbox.Explain(db, r.ID))(t),
		"after 1 of 16 attempts, because a retry would have come after its expiry; last error: template")
	require.False(t, enqueue(t, db, round)[0].New, "a failed message keeps its key")

	outboxtest.Elapse(t, db, 61*time.Minute)
	processAll(t, p)
	require.Equal(t, []string{"round failed", "one retry fits failed"}, kinds(sms.Deliveries()))
	require.Equal(t, 2, record(t, db, all[1]).Attempts)
	require.Equal(t, outbox.StatusPending, record(t, db, all[2]).Status)
}

func checkFailBeforeExpiryWhenThrottled(t *testing.T, db *gorm.DB) {
	install(t, db)
	cfg, sms := failingEarly(policy.Failure{Category: policy.CategoryRateLimited, RetryAfter: 10 * time.Minute}, nil)
	p := newProcessor(t, db, cfg)
	refused := enqueue(t, db, expiring("refused", 5*time.Minute))[0].ID
	processAll(t, p)
	require.Equal(t, []string{"refused failed"}, kinds(sms.Deliveries()))
	require.Equal(t, 1, record(t, db, refused).Attempts)

	held := enqueue(t, db, expiring("held", 5*time.Minute))[0].ID
	processAll(t, p)
	outboxtest.Elapse(t, db, 11*time.Minute)
	processAll(t, p)
	require.Equal(t, outbox.StatusExpired, record(t, db, held).Status, "the provider's hold has applied")
}

func checkExpiryDespiteFailBeforeExpiry(t *testing.T, db *gorm.DB) {
	install(t, db)
	for name, adjust := range map[string]func(*outbox.TopicConfig){
		"not set":     func(c *outbox.TopicConfig) { c.FailBeforeExpiry = false },
		"would block": func(c *outbox.TopicConfig) { c.OnDead = outbox.OnDeadBlock },
		"deferred": func(c *outbox.TopicConfig) {
			c.Before = func(context.Context, outbox.Delivery) outbox.Decision {
				return outbox.Decision{Until: time.Now().Add(time.Hour)}
			}
		},
	} {
		cfg, _ := failingEarly(pausedTemplate, adjust)
		p := newProcessor(t, db, cfg)
		m := expiring(name, 10*time.Minute)
		m.OrderingKey = name
		id := enqueue(t, db, m)[0].ID
		processAll(t, p)
		require.Equal(t, outbox.StatusPending, record(t, db, id).Status, name)
		outboxtest.Elapse(t, db, 11*time.Minute)
		processAll(t, p)
		require.Equal(t, outbox.StatusExpired, record(t, db, id).Status, name)
	}
}
