package isolation

import (
	"strconv"
	"testing"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

// PostgreSQL holds a lock for each open savepoint, and has room for only some thousands.
func TestConsumeOnceReleasesItsSavepoints(t *testing.T) {
	t.Parallel()
	tx := rig.Begin(t, rig.New(t).DB)
	for i := range 20 {
		_, err := outbox.ConsumeOnce(tx, "import", strconv.Itoa(i), func(*gorm.DB) error { return nil })
		require.NoError(t, err)
	}
	require.Equal(t, 1, rig.Scalar[int](t, tx,
		"SELECT count(*) FROM pg_locks WHERE pid = pg_backend_pid() AND locktype = 'transactionid'"))
}
