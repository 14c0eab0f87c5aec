package main

import (
	"encoding/json"
	"path/filepath"
	"testing"

	"github.com/gorm-outbox/outbox"
	"github.com/stretchr/testify/require"
)

func TestSeveralDatabases(t *testing.T) {
	var shards []string
	for _, name := range []string{"a.db", "b.db"} {
		shards = append(shards, "--dsn", "sqlite:"+filepath.Join(t.TempDir(), name))
	}
	run := func(code int, args ...string) result {
		t.Helper()
		r := invoke(t.Context(), "", append(args, shards...)...)
		require.Equal(t, code, r.code, r.stderr)
		return r
	}

	run(exitOK, "migrate")
	for i, dsn := range []string{shards[1], shards[3]} { // one message in the first, two in the second
		c := &call{dsn: dsn}
		db, err := c.connect(t.Context())
		require.NoError(t, err)
		(&rig{T: t, db: db}).enqueue(mails(i + 1)...)
		pool, err := db.DB()
		require.NoError(t, err)
		require.NoError(t, pool.Close())
	}

	out := run(exitOK, "stats").stdout
	require.Regexp(t, `(?s)== .*a\.db\n.*== .*b\.db\n`, out)

	type stats struct {
		Database string
		Result   []outbox.TopicStats
	}
	var all []stats
	require.NoError(t, json.Unmarshal([]byte(run(exitOK, "stats", "--json").stdout), &all))
	require.Len(t, all, 2)
	require.Contains(t, all[1].Database, "b.db")
	require.EqualValues(t, 2, all[1].Result[0].Due)

	run(exitOK, "explain", "2") // only the second has it
	r := run(exitNothing, "explain", "2", "3", "4")
	require.Equal(t, "outbox explain: there is no record 3; there is no record 4\n", r.stderr)
	require.NoError(t, parts{{err: nothingError("no 1")}, {err: nothingError("no 2")}}.err())
	require.Contains(t, run(exitUsage, "sql").stderr, "only one --dsn")
	require.Contains(t, run(exitUsage, "stats", shards[0], shards[1]).stderr, "twice")
	run(exitOK, "pause", "--topic", "email")
	out = run(exitOK, "lanes", "--json").stdout
	require.Regexp(t, `(?s)"reason": "paused".*"reason": "paused"`, out)

	shards = append(shards, "--dsn", "sqlite:"+filepath.Join(t.TempDir(), "missing.db"))
	r = run(exitFailed, "stats")
	require.Contains(t, r.stdout, "email", "the others are shown")
	require.Contains(t, r.stderr, "missing.db: ")
	require.Contains(t, run(exitFailed, "serve").stderr, "missing.db: ")
}
