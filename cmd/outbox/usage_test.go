package main

import (
	"errors"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox/internal/testnet"
	"github.com/stretchr/testify/require"
)

func TestHelp(t *testing.T) {
	for _, args := range []string{"help", "-h", "--help"} {
		got := invoke(t.Context(), "", args)
		require.Equal(t, exitOK, got.code)
		require.Equal(t, overview(), got.stdout)
		require.Empty(t, got.stderr)
	}
	for _, cmd := range commands() {
		require.Contains(t, overview(), "\n  "+cmd.name+" ")
		byFlag, byWord := invoke(t.Context(), "", cmd.name, "--help"), invoke(t.Context(), "", "help", cmd.name)
		require.Equal(t, exitOK, byFlag.code)
		require.Equal(t, byFlag, byWord)
		for _, part := range []string{
			"outbox " + cmd.name + ": ", "--dsn DSN", "Example:", "outbox " + cmd.name + " ", "Exit codes:",
		} {
			require.Contains(t, byFlag.stdout, part, cmd.name)
		}
		require.NotRegexp(t, `(?m)^.{101}`, byFlag.stdout, "%s: a line is too long for a terminal", cmd.name)
		require.NotContains(t, byFlag.stdout, " value ", "%s: a flag has no name for its value", cmd.name)
	}
}

func TestVersion(t *testing.T) {
	for _, args := range [][]string{{"version"}, {"--version"}, {"help", "version"}} {
		got := invoke(t.Context(), "", args...)
		require.Equal(t, result{exitOK, "outbox " + version() + "\n", ""}, got)
	}
}

func TestNoCommand(t *testing.T) {
	require.Equal(t, result{exitUsage, "", overview()}, invoke(t.Context(), ""))
	for arg, says := range map[string]string{
		"redo":                             `there is no command "redo"`,
		"--json":                           "flags come after the command",
		"postgres://app:hush@db.invalid/x": "the first argument is not a command",
	} {
		for _, args := range [][]string{{arg}, {"help", arg}} {
			got := invoke(t.Context(), "", args...)
			require.Equal(t, exitUsage, got.code)
			require.Contains(t, got.stderr, says)
			require.NotContains(t, got.stderr, "hush")
			require.Empty(t, got.stdout)
		}
	}
}

// TestUsage checks that invalid command lines are refused with a reason before the command
// connects. The database does not exist.
func TestUsage(t *testing.T) {
	for line, says := range map[string]string{
		"stats --nope":                           "--nope",
		"stats --json=perhaps":                   "json",
		"stats more":                             "takes only flags",
		"stats --table=":                         "--table is empty",
		"stats --table a --table b":              "--table is given twice",
		"stats --dsn=":                           "--dsn is empty",
		"list --topic= --type= --key=":           "--topic is empty; --type is empty; --key is empty",
		"list --id 1,x":                          "--id must be record IDs",
		"list --id 0":                            "--id must be record IDs",
		"list --limit 0":                         "--limit must be a whole number from 1 to 1000",
		"list --limit 1001":                      "--limit must be",
		"list --after -1":                        "--after must be",
		"list --ended-to yesterday":              "--ended-to must be a time like",
		"list --all --topic email":               "--all selects every record",
		"explain":                                "no record IDs",
		"explain 1 two":                          "must be record IDs",
		"redrive":                                "--all",
		"redrive --limit 5 --rate 3":             "no filter is set",
		"redrive --all --topic email":            "--all selects every record",
		"redrive --all --rate 0":                 "--rate must be a number above 0",
		"redrive --all --rate NaN":               "--rate must be",
		"redrive --all --limit 0":                "--limit must be",
		"redrive --died-to 0001-01-01T00:00:00Z": "--died-to must be a time",
		"redrive --status failed":                "--status",
		"purge":                                  "set either --older-than or --before",
		"purge --topic email":                    "set either --older-than or --before",
		"purge --older-than 7d --before 2026-01-01T00:00:00Z": "set either",
		"purge --older-than 7":                                "--older-than must be a duration",
		"purge --older-than 0d":                               "--older-than must be a duration",
		"purge --older-than 7d --status pending":              "are not finished",
		"purge --older-than 7d --status sent,processing":      "are not finished",
		"purge --consumed":                                    "--consumed requires --older-than",
		"purge --consumed --older-than 7d --status sent":      "allows no other filter or option",
		"purge --consumed --older-than 7d --dry-run":          "allows no other filter or option",
		"purge --older-than 7d --chunk 10001":                 "--chunk must be",
		"cancel":                                              "no filter is set",
		"cancel --all --key k":                                "--all selects every record",
		"pause":                                               "--topic is required",
		"resume --tenant acme":                                "--topic is required",
		"pause --topic email --for 30":                        "--for must be a duration",
		"release":                                             "--owner is required",
		"release --owner=":                                    "--owner is empty",
		"cancel --all --limit 0":                              "--limit must be",
		"revise --recipient x":                                "set one --id",
		"revise --id 1,2 --recipient x":                       "set one --id",
		"revise --id 1":                                       "--recipient or --payload",
		"revise --id 1 --recipient=":                          "--recipient is empty",
		"failures --failing --died-from 2026-01-01T00:00:00Z": "select dead messages",
		"serve --listen 8025":                                 "--listen must be a host and a port",
		"revise --id 1 --payload /nowhere/x.json":             "--payload: open /nowhere/x.json",
	} {
		got := invoke(t.Context(), "sqlite:/nowhere/app.db", strings.Fields(line)...)
		require.Equal(t, exitUsage, got.code, "%s: %s", line, got.stderr)
		require.Contains(t, got.stderr, says, line)
		require.Contains(t, got.stderr, "--help", line)
		require.Empty(t, got.stdout, line)
	}
}

// TestLibraryRefuses checks that validation errors of the library also end with exit code 2.
func TestLibraryRefuses(t *testing.T) {
	each(t, func(r *rig) {
		for line, says := range map[string]string{
			"revise --id 1 --payload go.mod":                                          "Payload",
			"list --status done":                                                      `status "done" is unknown`,
			"list --topic " + strings.Repeat("x", 300):                                "Topic",
			"redrive --all --rate 1e9":                                                "Rate",
			"purge --older-than 7d --status done":                                     `status "done" is unknown`,
			"purge --older-than 7d --status done --dry-run":                           `status "done" is unknown`,
			"list --ended-from 2026-01-02T00:00:00Z --ended-to 2026-01-01T00:00:00Z":  "ends before it begins",
			"redrive --died-from 2026-01-02T00:00:00Z --died-to 2026-01-01T00:00:00Z": "ends before it begins",
			"stats --tenant-type int":                                                 "Tenant.Type",
			"list --tenant-column topic":                                              "Tenant.Name",
			"list --tenant-type uuid --tenant three":                                  "must be a uuid",
		} {
			got := r.exits(exitUsage, strings.Fields(line)...)
			require.Contains(r, got.stderr, says, line)
			require.Empty(r, got.stdout, line)
		}
	})
}

func TestSource(t *testing.T) {
	for dsn, want := range map[string]source{
		"postgres://app@db/shop":      {dialect: "postgres", dsn: "postgres://app@db/shop"},
		"postgresql://app@db/shop.db": {dialect: "postgres", dsn: "postgresql://app@db/shop.db"},
		"host=db dbname=shop.db":      {dialect: "postgres", dsn: "host=db dbname=shop.db"},
		"mysql://app:a%40b@db/shop": {
			dialect: "mysql", dsn: "app:a@b@tcp(db:3306)/shop?timeout=15s",
		},
		"mysql://app@db:3307/shop?tls=preferred": {
			dialect: "mysql", dsn: "app@tcp(db:3307)/shop?timeout=15s&tls=preferred",
		},
		"app:a/b@tcp(db)/shop?parseTime=true": {
			dialect: "mysql", dsn: "app:a/b@tcp(db:3306)/shop?parseTime=true&timeout=15s",
		},
		"unix(/run/mysqld.sock)/shop?timeout=2s": {
			dialect: "mysql", dsn: "unix(/run/mysqld.sock)/shop?timeout=2s",
		},
		"sqlite:data": {dialect: "sqlite", dsn: "data?" + sqliteOptions, file: "data"},
		"sqlite:file:data?cache=private": {
			dialect: "sqlite", dsn: "file:data?cache=private&" + sqliteOptions, file: "data",
		},
		"sqlite:a=b":                      {dialect: "sqlite", dsn: "a=b?" + sqliteOptions, file: "a=b"},
		"data/app.db":                     {dialect: "sqlite", dsn: "data/app.db?" + sqliteOptions, file: "data/app.db"},
		"\ufeffapp.db\r\n":                {dialect: "sqlite", dsn: "app.db?" + sqliteOptions, file: "app.db"},
		" sqlite:data\n":                  {dialect: "sqlite", dsn: "data?" + sqliteOptions, file: "data"},
		`"postgres://app@db/shop"` + "\r": {dialect: "postgres", dsn: "postgres://app@db/shop"},
		"app.sqlite":                      {dialect: "sqlite", dsn: "app.sqlite?" + sqliteOptions, file: "app.sqlite"},
	} {
		got, err := (&call{dsn: dsn}).source()
		require.NoError(t, err, dsn)
		require.Equal(t, want, got, dsn)
	}
	for _, dsn := range []string{
		"mysql://app:hush@db.invalid", "mysql://app:hush@db.invalid/shop?tls=perhaps", "hush", "sqlite:",
		"sqlite:?mode=ro", "app:hush@db.invalid", "app:hush@tcp(db.invalid)/", "app:hush@tcp(db.invalid)/shop?tls=perhaps",
	} {
		got := invoke(t.Context(), dsn, "stats")
		require.Equal(t, exitUsage, got.code, dsn)
		require.NotContains(t, got.stderr, "hush")
	}
	got := invoke(t.Context(), "", "stats")
	require.Equal(t, exitUsage, got.code)
	require.Contains(t, got.stderr, "pass --dsn or set DATABASE_URL")
}

func TestIDsAsPeopleCopyThem(t *testing.T) {
	for _, text := range []string{"7,12", "7, 12", "7\n12\n", "\ufeff7\r\n12\r\n", " 7\t12", "7;12", "7,12,"} {
		ids, err := parseIDs(text)
		require.NoError(t, err, "%q", text)
		require.Equal(t, []int64{7, 12}, ids, "%q", text)
	}
	for _, text := range []string{"", " ", ",", "\n", "7.5", "id\n7", "7-12", "-7", "7\t1\n12\t1"} {
		_, err := parseIDs(text)
		require.Error(t, err, "%q", text)
	}
}

// TestPasswordsStay checks that no error about a DSN contains its password.
func TestPasswordsStay(t *testing.T) {
	_, port, _ := net.SplitHostPort(testnet.Refusing(t))
	for dsn, code := range map[string]int{
		"postgres://app:hush@127.0.0.1:PORT/shop":                                  exitFailed,
		"postgres://127.0.0.1:PORT/shop?user=app&password=hush":                    exitFailed,
		"host=127.0.0.1 port=PORT user=app password=hush dbname=shop":              exitFailed,
		"mysql://app:hush@127.0.0.1:PORT/shop":                                     exitFailed,
		"mysql://app:hu%shhush@127.0.0.1:PORT/shop":                                exitUsage,
		"host=127.0.0.1 port=PORT user=app password='hush hush' dbname=shop":       exitFailed,
		"host=db.invalid port=none user=app password=hush":                         exitUsage,
		"host=127.0.0.1 port=PORT password = 'hush":                                exitUsage,
		"postgres://app:hu%shhush@127.0.0.1:PORT/shop":                             exitUsage,
		"postgres://db.invalid:hush/hush@127.0.0.1:PORT/shop":                      exitUsage,
		"postgres://app:hush hush@127.0.0.1:PORT/shop":                             exitUsage,
		"postgres://app:hush@127.0.0.1:PORT/shop?sslmode=perhaps":                  exitUsage,
		"postgres://app:hush@127.0.0.1:PORT/shop?sslmode=verify-ca&sslrootcert=no": exitUsage,
	} {
		dsn = strings.ReplaceAll(dsn, "PORT", port)
		byFlag, byEnv := invoke(t.Context(), "", "stats", "--dsn", dsn), invoke(t.Context(), dsn, "stats")
		require.Equal(t, byFlag, byEnv, dsn)
		require.Equal(t, code, byFlag.code, "%s: %s", dsn, byFlag.stderr)
		require.NotContains(t, byFlag.stderr, "hush", dsn)
		require.Empty(t, byFlag.stdout, dsn)
		misplaced := invoke(t.Context(), "", "explain", dsn, "--id", dsn)
		require.Equal(t, exitUsage, misplaced.code, dsn)
		require.NotContains(t, misplaced.stderr, "hush", dsn)
	}
}

// TestSilentServer checks that a command ends if the DSN leads to a server that waits for its client
// to speak first, as PostgreSQL does where the DSN says MySQL.
func TestSilentServer(t *testing.T) {
	server, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer func() { _ = server.Close() }()
	usual := connectTimeout
	connectTimeout = 100 * time.Millisecond
	defer func() { connectTimeout = usual }()
	got := invoke(t.Context(), "mysql://app@"+server.Addr().String()+"/shop", "stats")
	require.Equal(t, exitFailed, got.code)
	require.Contains(t, got.stderr, "the server is not responding: check the host and port")
}

// TestNoFileIsMade checks that a mistyped file name does not create an empty database.
func TestNoFileIsMade(t *testing.T) {
	file := filepath.Join(t.TempDir(), "app.db")
	for _, args := range [][]string{
		{"stats"}, {"list"}, {"explain", "1"}, {"redrive", "--all"}, {"purge", "--older-than", "7d"}, {"serve"},
		{"cancel", "--id", "1"}, {"release", "--owner", "worker"},
	} {
		got := invoke(t.Context(), file, args...)
		require.Equal(t, exitFailed, got.code)
		require.Contains(t, got.stderr, "database file")
	}
	_, err := os.Stat(file)
	require.ErrorIs(t, err, os.ErrNotExist)
	got := invoke(t.Context(), "sqlite:"+t.TempDir(), "migrate")
	require.Equal(t, exitFailed, got.code)
	require.Contains(t, got.stderr, "is a directory")
}

func TestTableIsNotThere(t *testing.T) {
	each(t, func(r *rig) {
		for _, line := range []string{
			"stats", "list", "explain 1", "redrive --all", "purge --older-than 7d", "cancel --id 1", "serve",
		} {
			args := append(strings.Fields(line), "--table", "nowhere")
			got := invoke(r.Context(), r.dsn, args...)
			require.Equal(r, exitFailed, got.code, line)
			require.Contains(r, got.stderr, `create it with "outbox migrate"`, line)
		}
		got := r.exits(exitFailed, "list", "--tenant-column", "club_id")
		require.Contains(r, got.stderr, "set --tenant-column and --tenant-type as in the application")
		require.NoError(r, r.db.Migrator().RenameColumn(r.plugin.Table, "failing_since", "another"))
		require.Contains(r, r.exits(exitFailed, "list").stderr, `update it with "outbox migrate"`)
	})
}

type brokenPipe struct{}

func (brokenPipe) Write([]byte) (int, error) { return 0, errors.New("broken pipe") }

func TestOutputFails(t *testing.T) {
	each(t, func(r *rig) {
		for _, line := range []string{"sql", "stats", "list --json", "redrive --all", "purge --older-than 7d", "serve"} {
			env := func(string) string { return r.dsn }
			require.Equal(
				r, exitFailed, run(r.Context(), r.args(strings.Fields(line)), brokenPipe{}, io.Discard, env), line,
			)
		}
	})
}
