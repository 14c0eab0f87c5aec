package worker

import (
	"context"
	"os"
	"testing"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/driver/postgres"
	"gorm.io/gorm"
)

// TestAFleetDeliversFromEachDatabase runs the example of docs/sharding.md.
func TestAFleetDeliversFromEachDatabase(t *testing.T) {
	mail := &rig.Mailbox{}
	transports := map[string]outbox.Transport{"email": mail}
	for _, name := range []string{"EU", "US"} {
		dsn := rig.CreateDatabase(t)
		t.Setenv("DATABASE_URL_"+name, dsn)
		db := rig.OpenGorm(t, postgres.Open(dsn), gorm.Config{})
		require.NoError(t, db.Use(outbox.Plugin{}))
		rig.Enqueue(t, db, outbox.Message{Topic: "email", Recipient: name})
	}
	ctx, end := context.WithCancel(t.Context())
	defer end()
	ended := make(chan error)

	fleet := &outbox.Fleet{
		List: func(context.Context) ([]string, error) { return []string{"EU", "US"}, nil },
		Open: func(_ context.Context, name string) (*gorm.DB, error) {
			db, err := gorm.Open(postgres.Open(os.Getenv("DATABASE_URL_"+name)), &gorm.Config{})
			if err != nil {
				return nil, err
			}
			return db, db.Use(outbox.Plugin{})
		},
		Processor: outbox.ProcessorConfig{Transports: transports},
	}
	go func() { ended <- fleet.Run(ctx) }()

	rig.Await(t, "both are recorded", func() bool {
		totals := fleet.Totals()
		return totals["EU"].Sent == 1 && totals["US"].Sent == 1
	})
	end()
	require.NoError(t, <-ended)
	require.Len(t, mail.Deliveries(), 2, "each message is sent once")
}
