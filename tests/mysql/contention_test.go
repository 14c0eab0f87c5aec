package mysql

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

// crowdFor is how long the crowd works. OUTBOX_CROWD_FOR=60s gives it more time.
func crowdFor(t *testing.T) time.Duration {
	t.Helper()
	text := os.Getenv("OUTBOX_CROWD_FOR")
	if text == "" {
		return 2 * time.Second
	}
	d, err := time.ParseDuration(text)
	require.NoError(t, err)
	return d
}

// Eight workers, eight enqueuers and a purge, each with a pool of its own, as processes have. The
// apps' transactions have the server's default isolation level.
func TestACrowdMeetsNoDeadlock(t *testing.T) { onBoth(t, aCrowdMeetsNoDeadlock) }

func aCrowdMeetsNoDeadlock(t *testing.T, database newDatabase) {
	const each = 8
	dsn := database(t)
	require.NoError(t, open(t, dsn, nil).Use(outbox.Plugin{}))
	connect := func() *gorm.DB {
		db := open(t, dsn, nil)
		require.NoError(t, db.Use(outbox.Plugin{SkipMigrate: true}))
		return db
	}
	enqueuing, stop := context.WithTimeout(t.Context(), crowdFor(t))
	defer stop()
	working, stopWork := context.WithCancel(t.Context())
	defer stopWork()

	var enqueued, delivered, purged atomic.Int64
	var enqueuers, others sync.WaitGroup
	for i := range each {
		db := connect()
		enqueuers.Go(func() {
			for n := 0; enqueuing.Err() == nil; n++ {
				err := db.Transaction(func(tx *gorm.DB) error {
					ms := make([]outbox.Message, 1+n%20)
					for m := range ms {
						ms[m] = rig.Keyed("x", fmt.Sprint("tenant-", m%3), fmt.Sprintf("%d-%08d-%02d", i, n, m))
						if m%2 == 0 {
							ms[m].IdempotencyKey, ms[m].OrderingKey = "", fmt.Sprint("key-", rand.N(100))
						}
					}
					_, err := outbox.EnqueueAll(tx, ms)
					enqueued.Add(int64(len(ms)))
					return err
				})
				if err != nil {
					t.Errorf("enqueue: %v", err)
					return
				}
			}
		})
	}
	for range each {
		p, err := outbox.NewProcessor(connect(), outbox.ProcessorConfig{
			Transports: map[string]outbox.Transport{"email": outbox.TransportFunc(
				func(context.Context, outbox.Delivery) (string, error) {
					if n := delivered.Add(1); n%50 == 0 {
						return "", fmt.Errorf("the provider is busy")
					}
					return "id", nil
				},
			)},
			PollInterval: 10 * time.Millisecond,
		})
		require.NoError(t, err)
		others.Go(func() {
			for working.Err() == nil {
				if s := p.ProcessOnce(working); s.Errors > 0 || s.Lost > 0 {
					t.Errorf("a round ended with %+v", s)
					return
				}
			}
		})
	}
	db, purges := connect(), make(chan struct{})
	others.Go(func() {
		for working.Err() == nil {
			n, err := outbox.Purge(db, outbox.PurgeOptions{Before: time.Now().Add(-100 * time.Millisecond), Filter: outbox.Filter{All: true}})
			if err != nil {
				t.Errorf("purge: %v", err)
				return
			}
			if n > 0 && purged.Add(n) == n {
				close(purges)
			}
		}
	})
	enqueuers.Wait()
	rig.Wait(t, "the first purge", purges)
	stopWork()
	others.Wait()
	t.Logf("enqueued %d, delivered %d, purged %d", enqueued.Load(), delivered.Load(), purged.Load())
}
