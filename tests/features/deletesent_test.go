package features

import (
	"testing"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

func TestDeleteSentKeepsAReferencedRecordAsSent(t *testing.T) {
	for _, engine := range rig.Engines {
		t.Run(engine.Name, func(t *testing.T) {
			db := engine.Open(t, gorm.Config{})
			require.NoError(t, db.Use(outbox.Plugin{DeleteSent: true}))
			receipts := rig.Enqueue(t, db, rig.Mail("a"), rig.Mail("invoice"), rig.Mail("b"))
			rig.Exec(t, db,
				"CREATE TABLE invoices (mail bigint, FOREIGN KEY (mail) REFERENCES outbox (id))")
			rig.Exec(t, db, "INSERT INTO invoices VALUES (?)", receipts[1].ID)
			if engine.Name == "sqlite" { // enforces foreign keys only if each connection asks
				rig.Exec(t, db, `CREATE TRIGGER referenced BEFORE DELETE ON outbox
					WHEN old.type = 'invoice' BEGIN SELECT RAISE(ABORT, 'referenced'); END`)
			}
			p, err := outbox.NewProcessor(db, outbox.ProcessorConfig{
				Transports: map[string]outbox.Transport{"email": rig.ByType},
			})
			require.NoError(t, err)
			p.ProcessAll(t.Context())

			records := rig.Records(t, db)
			require.Equal(t, []string{"invoice"}, rig.TypesOf(records))
			require.Equal(t, outbox.StatusSent, records[0].Status)
		})
	}
}
