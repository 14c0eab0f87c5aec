package schema

import (
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/outboxtest"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

func TestPlugin_ElapseLeavesReplicasAlone(t *testing.T) {
	eachResolver(t, func(t *testing.T, db, _ *gorm.DB, asked *rig.StatementLog) {
		m := rig.Mail("reminder")
		m.Delay = time.Hour
		rig.Enqueue(t, db, m)
		provider := outboxtest.NewRecorder()
		p, err := outbox.NewProcessor(db, outbox.ProcessorConfig{
			Transports: map[string]outbox.Transport{m.Topic: provider},
		})
		require.NoError(t, err)
		asked.Take()

		outboxtest.Elapse(t, db, 2*time.Hour)

		require.Empty(t, asked.Take())
		require.Equal(t, 1, p.ProcessAll(t.Context()).Sent)
	})
}
