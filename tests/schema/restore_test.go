package schema

import (
	"bytes"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/tests/internal/pgtest"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/driver/postgres"
	"gorm.io/gorm"
)

func TestARestoredDumpGoesOn(t *testing.T) {
	dsn := rig.CreateDatabase(t)
	db := rig.OpenGorm(t, postgres.Open(dsn), gorm.Config{})
	require.NoError(t, db.Use(outbox.Plugin{}))
	rig.Exec(t, db, "DO $$ BEGIN FOR i IN 1..100 LOOP PERFORM pg_current_xact_id(); COMMIT; END LOOP; END $$")
	before := rig.Enqueue(t, db, rig.Keyed("sent before", "t", "k1"))[0]
	require.Equal(t, 1, rig.Drain(t, db, &rig.Mailbox{}).Sent)
	pending := rig.Enqueue(t, db, rig.Keyed("pending", "t", "k2"), rig.Mail("claimed"))
	later := rig.Mail("later")
	later.Delay = time.Hour
	last := rig.Enqueue(t, db, later)[0]
	rig.Exec(t, db,
		"UPDATE outbox SET status = 'processing', lease_token = 'dead worker', lease_owner = 'x', attempts = 1, "+
			"leased_until = now() - interval '1 s' WHERE id = ?", pending[1].ID)

	dump, err := exec.CommandContext(t.Context(), clientProgram(t, "pg_dump"), "--dbname", dsn).Output()
	require.NoError(t, err)
	restored := rig.CreateDatabase(t)
	psql := exec.CommandContext(t.Context(), clientProgram(t, "psql"), "--dbname", restored, "--no-psqlrc", "--quiet",
		"--set", "ON_ERROR_STOP=1")
	psql.Stdin = bytes.NewReader(dump)
	said, err := psql.CombinedOutput()
	require.NoError(t, err, "%s", said)

	other := rig.OpenGorm(t, postgres.Open(restored), gorm.Config{})
	require.NoError(t, other.Use(outbox.Plugin{}))
	require.Equal(t, describePostgres(t, db, "public", "outbox"), describePostgres(t, other, "public", "outbox"))
	box := &rig.Mailbox{}
	require.Equal(t, outbox.Summary{Claimed: 2, Sent: 2}, rig.Drain(t, other, box))
	require.Equal(t, []string{"pending", "claimed"}, box.Types())
	require.Equal(t, pending[0].MessageID, box.Deliveries()[0].MessageID)
	require.Equal(t, 2, box.Deliveries()[1].Attempt)

	again := rig.Enqueue(t, other, rig.Keyed("again", "t", "k1"), rig.Mail("new"))
	require.Equal(t, before.ID, again[0].ID, "keys hold across a restore")
	require.Greater(t, again[1].ID, last.ID, "the sequence goes on")
}

// clientProgram finds a client program of PostgreSQL next to the server. The directory of the
// server may hold links to the server alone.
func clientProgram(t *testing.T, name string) string {
	t.Helper()
	bin, err := pgtest.BinDir()
	require.NoError(t, err)
	server, err := filepath.EvalSymlinks(filepath.Join(bin, "postgres"))
	require.NoError(t, err)
	for _, dir := range []string{bin, filepath.Dir(server), ""} {
		if program, err := exec.LookPath(filepath.Join(dir, name)); err == nil {
			return program
		}
	}
	require.FailNow(t, "PostgreSQL's client programs are missing: "+name)
	return ""
}
