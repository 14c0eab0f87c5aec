package main

import (
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"
)

// tests/upgrade applies the output with the real tools, on every engine.

func TestMigrateDryRun(t *testing.T) {
	each(t, func(r *rig) {
		upToDate := "-- table " + r.plugin.Table + " is up to date\n"
		dir := r.TempDir()
		require.Equal(r, upToDate, r.ok("migrate", "--check"))
		require.Equal(r, upToDate, r.ok("migrate", "--goose", dir))
		require.Equal(r, values{
			"dialect": r.db.Name(), "table": r.plugin.Table, "migrated": false,
			"steps": []any{}, "files": []any{},
		}, decode[values](r.T, r.ok("migrate", "--goose", dir, "--json")))

		plan := r.ok("migrate", "--dry-run", "--fair")
		require.Contains(r, plan, r.plugin.Table+"_fair")
		require.NotContains(r, plan, "CREATE TABLE")
		require.Equal(r, plan, r.exits(exitRemains, "migrate", "--check", "--fair").stdout)
		file := filepath.Join(dir, "000001_outbox.up.sql")
		require.Equal(r, file+"\n", r.ok("migrate", "--fair", "--golang-migrate", dir))
		written, err := os.ReadFile(file)
		require.NoError(r, err)
		require.Equal(r, plan, string(written))

		r.ok("migrate", "--fair")
		require.Equal(r, upToDate, r.ok("migrate", "--check", "--fair"))
		wrong := r.exits(exitUsage, "migrate", "--dry-run", "--tenant-column", "club_id")
		require.Contains(r, wrong.stderr, "has no column club_id")
	})
}

func TestMigrateCheckReportsAPlainOpenKey(t *testing.T) {
	each(t, func(r *rig) {
		if r.db.Name() != "mysql" {
			r.Skip("only MySQL and MariaDB have the column")
		}
		require.NoError(r, r.db.Exec("ALTER TABLE "+r.plugin.Table+" MODIFY open_key varchar(200)").Error)
		require.Contains(r, r.exits(exitRemains, "migrate", "--check").stdout, "MODIFY COLUMN open_key")
		r.ok("migrate")
		r.ok("migrate", "--check")
	})
}

func TestDryRunCreatesNoDatabaseFile(t *testing.T) {
	file := filepath.Join(t.TempDir(), "app.db")
	require.Equal(t, exitFailed, invoke(t.Context(), file, "migrate", "--dry-run").code)
	require.NoFileExists(t, file)
}

func TestMigrationFilesFollowThoseOfTheApplication(t *testing.T) {
	for want, existing := range map[string][]string{
		"000001_outbox.sql":         {"README.md", "embed_test.go"},
		"00011_outbox.sql":          {"00009_users.sql", "00010_backfill.go"},
		"11_outbox.sql":             {"9_users.sql", "10_orders.sql"},
		"29990131150500_outbox.sql": {"00001_users.sql", "29990131150459_orders.sql"},
	} {
		dir := t.TempDir()
		for _, name := range existing {
			require.NoError(t, os.WriteFile(filepath.Join(dir, name), nil, 0o600))
		}
		got := invoke(t.Context(), "", "sql", "--dialect", "sqlite", "--goose", dir)
		require.Equal(t, result{stdout: filepath.Join(dir, want) + "\n"}, got)
	}
}

func TestMigrationFilesHaveTheCurrentTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { // at midnight UTC on 1 January 2000
		dir := t.TempDir()
		require.NoError(t, os.WriteFile(filepath.Join(dir, "19990131150459_orders.up.sql"), nil, 0o600))
		files, err := migrationDir{golangMigrate: dir}.write([]string{"first", "second"})
		require.NoError(t, err)
		require.Equal(t, []string{
			filepath.Join(dir, "19991231235958_outbox.up.sql"),
			filepath.Join(dir, "19991231235959_outbox.up.sql"),
		}, files)
	})
}

func TestMigrationFilesTakeTheGivenVersion(t *testing.T) {
	for _, c := range []struct{ tool, existing, version, want string }{
		{"--golang-migrate", "000009_users.up.sql", "000042", "000042_outbox.up.sql"},
		{"--golang-migrate", "9_users.up.sql", "10", "10_outbox.up.sql"},
		{"--goose", "20200131150405_users.sql", "20200201000000", "20200201000000_outbox.sql"},
		{"--goose", "README.md", "1", "1_outbox.sql"},
	} {
		dir := t.TempDir()
		require.NoError(t, os.WriteFile(filepath.Join(dir, c.existing), nil, 0o600))
		got := invoke(t.Context(), "", "sql", "--dialect", "sqlite", c.tool, dir,
			"--file-version", c.version)
		require.Equal(t, result{stdout: filepath.Join(dir, c.want) + "\n"}, got)
		require.FileExists(t, filepath.Join(dir, c.want))
	}
}

func TestAVersionThatAToolWouldSkipIsRefused(t *testing.T) {
	dir := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(dir, "010_users.up.sql"), nil, 0o600))
	for version, says := range map[string]string{
		"9": "must be above 010", "10": "must be above 010", "00010": "must be above 010",
		"0": "must be above 010", "+11": "must be a number", "../11": "must be a number",
		"9223372036854775808": "must be a number", "": "is empty",
	} {
		got := invoke(t.Context(), "", "sql", "--dialect", "sqlite", "--golang-migrate", dir,
			"--file-version", version)
		require.Equal(t, exitUsage, got.code, version)
		require.Contains(t, got.stderr, says, version)
	}
	files, err := os.ReadDir(dir)
	require.NoError(t, err)
	require.Len(t, files, 1)
}

func TestMigrationFilesAreRefused(t *testing.T) {
	dir := t.TempDir()
	for says, args := range map[string][]string{
		"either":         {"sql", "--dialect", "sqlite", "--goose", dir, "--golang-migrate", dir},
		"needs --goose":  {"sql", "--dialect", "sqlite", "--file-version", "7"},
		"does not exist": {"sql", "--dialect", "sqlite", "--goose", filepath.Join(dir, "typo")},
		"VSchema":        {"sql", "--dialect", "vitess", "--goose", dir},
		"only one --dsn": {"migrate", "--goose", dir, "--dsn", dir + "/a.db", "--dsn", dir + "/b.db"},
	} {
		got := invoke(t.Context(), "", args...)
		require.Equal(t, exitUsage, got.code, says)
		require.Contains(t, got.stderr, says)
	}
	files, err := os.ReadDir(dir)
	require.NoError(t, err)
	require.Empty(t, files)
}
