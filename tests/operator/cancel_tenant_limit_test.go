package operator

import (
	"context"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/gorm-outbox/outbox/tests/internal/virtual"
	"github.com/stretchr/testify/require"
)

// A worker claims and hands back the backlog of a tenant that is over its limit. The application
// cancels the second half of that backlog, one key at a time.
func TestCancelAllCatchesWhatATenantLimitHandsBack(t *testing.T) {
	rig.Long(t, "workers on two engines")
	t.Parallel()
	limits := map[string]outbox.TopicConfig{
		"PerTenant": {Concurrency: 40, PerTenant: 2},
		"Rate":      {Rate: policy.Rate{PerSecond: 2, PerTenant: true}},
	}
	for _, engine := range []string{"postgres", "mariadb"} {
		for name, topic := range limits {
			t.Run(engine+"/"+name, func(t *testing.T) {
				dsn := virtual.Create(t, engine)
				synctest.Test(t, func(t *testing.T) {
					cancelBehindALimit(t, virtual.Open(t, engine, dsn, outbox.Plugin{}), topic)
				})
			})
		}
	}
}

func cancelBehindALimit(t *testing.T, server *virtual.Database, topic outbox.TopicConfig) {
	db, _ := server.Connect(outbox.Plugin{})
	messages := make([]outbox.Message, 300)
	for i := range messages {
		messages[i] = outbox.Message{Topic: "email", TenantID: "acme", IdempotencyKey: strconv.Itoa(i)}
	}
	rig.Enqueue(t, db, messages...)
	topic.Transport = outbox.TransportFunc(func(context.Context, outbox.Delivery) (string, error) {
		rig.Pass(time.Second)
		return "", nil
	})
	r := &rig.Rig{TB: t, DB: db}
	workerDB, _ := server.Connect(outbox.Plugin{})
	defer r.Start(r.Processor(workerDB, outbox.ProcessorConfig{
		Topics: map[string]outbox.TopicConfig{"email": topic},
	}))()

	rig.Pass(5 * time.Second)
	for i := len(messages) - 1; i >= len(messages)/2; i-- {
		key := strconv.Itoa(i)
		n, err := cancelAll(outbox.Filter{TenantID: "acme", IdempotencyKey: key})(db, nil)
		require.NoError(t, err)
		if n == 0 { // its turn had come
			require.Equal(t, 1, r.Count("status = 'sent' AND idempotency_key = ?", key))
		}
		rig.Pass(50 * time.Millisecond)
	}
}
