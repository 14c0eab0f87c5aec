package examples

import (
	"testing"

	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

const acceptEveryBody = "ALTER TABLE bodies DROP CONSTRAINT refusal"

func newRigWithBodies(t *testing.T) *rig.Rig {
	r := rig.New(t)
	r.Exec("CREATE TABLE bodies (id serial, body text CONSTRAINT refusal CHECK (body <> 'refused'))")
	return r
}

// handleBody stands in for the handler of an existing consumer. It fails for the body "refused".
func handleBody(tx *gorm.DB, body string) error {
	return tx.Exec("INSERT INTO bodies (body) VALUES (?)", body).Error
}

func handledBodies(r *rig.Rig) (bodies []string) {
	require.NoError(r, r.DB.Table("bodies").Order("id").Pluck("body", &bodies).Error)
	return bodies
}
