package isolation

import (
	"context"
	"testing"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
)

func TestAWorkerGivesUpAtOnceOnAClosedPool(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	r.Enqueue(1, outbox.Message{})
	db := r.Open()
	pool, err := db.DB()
	require.NoError(t, err)
	round := r.Round(t.Context(), r.Processor(db, outbox.ProcessorConfig{
		Transports: rig.Only(func(context.Context, outbox.Delivery) (string, error) { return "", pool.Close() }),
	}))
	require.Equal(t, "database_closed", rig.Wait(t, "the end of the round", round).LastError)
}
