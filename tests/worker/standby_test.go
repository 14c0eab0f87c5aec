package worker

import (
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/tests/internal/pgtest"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
)

// PostgreSQL commits a claim, and then waits for the standby until the driver cancels the statement.
func TestAnAbsentStandbyCostsNoAttempt(t *testing.T) {
	t.Parallel()
	rig.Long(t, "waits for claims to time out")
	rig.Needs(t, "postgres")
	own, err := pgtest.Start(pgtest.Options{Settings: map[string]string{
		"synchronous_standby_names": "absent", "synchronous_commit": "local",
	}})
	require.NoError(t, err)
	t.Cleanup(own.Stop)
	r := rig.NewOn(t, own, outbox.Plugin{})
	r.Enqueue(3, outbox.Message{})
	r.Enqueue(3, outbox.Message{Topic: "email"})
	accept := outbox.TransportFunc(rig.Accept)
	p := r.Processor(r.Open(rig.Setting("synchronous_commit", "on")), outbox.ProcessorConfig{
		Transports: map[string]outbox.Transport{rig.Orders: accept, "email": accept},
		Lease:      9 * time.Second, Timeout: time.Second,
	})
	r.Start(p)
	r.Await("claims have timed out for longer than a lease", func() bool { return p.Totals().Errors >= 4 })
	require.Zero(t, p.Totals().Sent)

	r.Exec("ALTER SYSTEM SET synchronous_standby_names = ''")
	r.Exec("SELECT pg_reload_conf()")
	r.Await("all are sent", func() bool { return r.Count("status = 'sent'") == 6 })
	require.Equal(t, 6, r.Count("attempts = 1"))
}
