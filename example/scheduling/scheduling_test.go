package scheduling

import (
	"context"
	"os"
	"slices"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/glebarez/sqlite"
	"github.com/gorm-outbox/outbox"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

// TestSchedulers has each scheduler deliver a backlog of several batches at its first tick, and end
// while a message is in flight.
func TestSchedulers(t *testing.T) {
	const backlog = 300
	schedulers := map[string]func(context.Context, *outbox.Processor) error{
		"cron": func(ctx context.Context, p *outbox.Processor) error { Cron(ctx, p, time.Second); return nil },
		"gocron": func(ctx context.Context, p *outbox.Processor) error {
			return Gocron(ctx, p, time.Second)
		},
		"job": func(_ context.Context, p *outbox.Processor) error { return Job(p) },
		"loop": func(ctx context.Context, p *outbox.Processor) error {
			self, err := os.FindProcess(os.Getpid())
			require.NoError(t, err)
			defer context.AfterFunc(ctx, func() { assert.NoError(t, self.Signal(syscall.SIGTERM)) })()
			return Loop(p)
		},
	}
	for name, run := range schedulers {
		t.Run(name, func(t *testing.T) {
			db, err := gorm.Open(sqlite.Open("file:/"+name+"?vfs=memdb&_pragma=busy_timeout(5000)"), &gorm.Config{})
			require.NoError(t, err)
			require.NoError(t, db.Use(outbox.Plugin{}))
			messages := slices.Repeat([]outbox.Message{{Topic: "email"}}, backlog)
			require.NoError(t, db.Transaction(func(tx *gorm.DB) error {
				_, err := outbox.EnqueueAll(tx, messages)
				return err
			}))
			ctx, cancel := context.WithCancel(t.Context())
			var sent atomic.Int64
			p, err := outbox.NewProcessor(db, outbox.ProcessorConfig{
				BatchSize: 100,
				Transports: map[string]outbox.Transport{"email": outbox.TransportFunc(
					func(context.Context, outbox.Delivery) (string, error) {
						if sent.Add(1) == backlog {
							cancel()
						}
						return "", nil
					})},
			})
			require.NoError(t, err)
			require.NoError(t, run(ctx, p))
			records, err := outbox.Count(db, outbox.Filter{Statuses: []outbox.Status{outbox.StatusSent}})
			require.NoError(t, err)
			require.EqualValues(t, backlog, records, "the last one is recorded when the scheduler has ended")
		})
	}
}
