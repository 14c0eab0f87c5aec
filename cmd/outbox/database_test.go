package main

import (
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/gorm-outbox/outbox"
	"github.com/stretchr/testify/require"
)

// inGuides returns what the guides have of a pattern. It fails if that is less than expected,
// because the pattern then no longer fits them.
func inGuides(t *testing.T, pattern string, atLeast int) (found []string) {
	t.Helper()
	guides, err := filepath.Glob("../../docs/*.md")
	require.NoError(t, err)
	for _, guide := range append(guides, "../../README.md") {
		text, err := os.ReadFile(guide)
		require.NoError(t, err)
		found = append(found, regexp.MustCompile(pattern).FindAllString(string(text), -1)...)
	}
	require.GreaterOrEqual(t, len(found), atLeast, "%s finds only %q", pattern, found)
	return found
}

// restOfDSN matches up to the end of a DSN in a guide.
const restOfDSN = "[^\\s`'\"]*"

// optionsOf returns the options of a DSN, without the one that only Vitess knows.
func optionsOf(dsn string) []string {
	_, options, _ := strings.Cut(dsn, "?")
	return slices.DeleteFunc(strings.Split(options, "&"), func(option string) bool {
		return option == "" || strings.HasPrefix(option, "transaction_mode=")
	})
}

// withOptions adds options to a DSN that may have some.
func withOptions(dsn string, options ...string) string {
	for _, option := range options {
		if strings.Contains(dsn, "?") {
			dsn += "&" + option
		} else {
			dsn += "?" + option
		}
	}
	return dsn
}

// asInGuides returns the DSN of the rig in every form that the guides show for its engine.
func (r *rig) asInGuides() (dsns []string) {
	add := func(base string, shown []string) {
		for _, dsn := range shown {
			dsns = append(dsns, withOptions(base, optionsOf(dsn)...))
		}
	}
	if file, ok := strings.CutPrefix(r.dsn, "sqlite:"); ok {
		withDriverOptions := inGuides(r.T, `\w+\.db\?`+restOfDSN, 2)
		add(file, withDriverOptions)
		add("file:"+file, withDriverOptions)
		add(r.dsn, inGuides(r.T, `sqlite:`+restOfDSN, 1))
		return dsns
	}
	u, err := url.Parse(r.dsn)
	require.NoError(r, err)
	add(r.dsn, inGuides(r.T, u.Scheme+`://`+restOfDSN, 2))
	if u.Scheme == "mysql" {
		add(fmt.Sprintf("%s@tcp(%s)%s", u.User, u.Host, u.Path), inGuides(r.T, `@tcp\(`+restOfDSN, 1))
		dsns = append(dsns,
			fmt.Sprintf("%s@(%s)%s", u.User, u.Host, u.Path),
			fmt.Sprintf("mysql://%s@tcp(%s)%s?x-migrations-table=versions", u.User, u.Host, u.Path))
		return append(dsns, withOptions(r.dsn, inGuides(r.T, `rejectReadOnly=\w+`, 1)...))
	}
	password, _ := u.User.Password()
	pairs := fmt.Sprintf("host=%s port=%s user=%s password='%s' dbname=%s sslmode=disable",
		u.Hostname(), u.Port(), u.User.Username(), password, u.Path[1:])
	for _, mode := range inGuides(r.T, `default_query_exec_mode=\w+`, 1) {
		dsns = append(dsns, withOptions(r.dsn, mode), pairs+" "+mode)
	}
	return append(dsns, pairs)
}

func TestEveryFormOfDSNInTheGuides(t *testing.T) {
	each(t, func(r *rig) {
		for _, dsn := range r.asInGuides() {
			r.Log(dsn)
			id := fmt.Sprint(r.enqueue(outbox.Message{Topic: "email"})[0])
			r.ok("migrate", "--check", "--dsn", dsn)
			require.Contains(r, r.ok("stats", "--dsn", dsn), "email")
			r.ok("cancel", "--id", id, "--dsn", dsn)
			require.Zero(r, r.statuses()["pending"])
		}
	})
}

// A pooler in transaction mode hands a session to other clients, whose statements would then have
// the names of those that the command has left there.
func TestNoNamedStatementsUnlessTheDSNAsksForThem(t *testing.T) {
	each(t, func(r *rig) {
		if r.db.Name() != "postgres" {
			r.Skip("only pgx names its statements")
		}
		for dsn, named := range map[string]bool{
			r.dsn: false,
			withOptions(r.dsn, "default_query_exec_mode=cache_statement"): true,
			withOptions(r.dsn, "description_cache_capacity=0"):            true,
		} {
			db, err := (&call{dsn: dsn, plugin: r.plugin}).reach(r.Context())
			require.NoError(r, err)
			defer disconnect(db)
			var statements int
			const query = "SELECT count(*) FROM pg_prepared_statements WHERE name <> ?"
			require.NoError(r, db.Raw(query, "").Row().Scan(&statements))
			require.Equal(r, named, statements > 0, dsn)
		}
	})
}

func TestTheDSNsOfOtherToolsForMySQL(t *testing.T) {
	for dsn, want := range map[string]string{
		"root@(db:3307)/shop":                                "root@tcp(db:3307)/shop?timeout=15s",
		"app:a%40b@(db)/shop":                                "app:a%40b@tcp(db:3306)/shop?timeout=15s",
		"app@tcp6([::1]:3306)/shop":                          "app@tcp6([::1]:3306)/shop?timeout=15s",
		"mysql://app:a%40b%2B@tcp(db:3307)/shop":             "app:a@b+@tcp(db:3307)/shop?timeout=15s",
		"mysql://app:a@b@(db)/shop?parseTime=true":           "app:a@b@tcp(db:3306)/shop?parseTime=true&timeout=15s",
		"mysql://unix(/run/mysqld.sock)/shop":                "unix(/run/mysqld.sock)/shop?timeout=15s",
		"mysql://app@tcp(db)/shop?x-no-lock=true&timeout=2s": "app@tcp(db:3306)/shop?timeout=2s",
		"mysql://app:a@(b)c@db/shop":                         "app:a@(b)c@tcp(db:3306)/shop?timeout=15s",
	} {
		got, err := (&call{dsn: dsn}).source()
		require.NoError(t, err, dsn)
		require.Equal(t, source{dialect: "mysql", dsn: want}, got, dsn)
	}

	_, err := (&call{dsn: "mysql://app:hush%@tcp(db.invalid)/shop"}).source()
	require.ErrorContains(t, err, "%25")
	require.NotContains(t, err.Error(), "hush")
}

func TestParenthesesDoNotMakeADSNMySQLs(t *testing.T) {
	for dsn, dialect := range map[string]string{
		"host=db password=x@(y)/z dbname=shop": "postgres",
		"postgres://app:x@(y)/z@db/shop":       "postgres",
		"(old)/app.db":                         "sqlite",
		"sqlite:backup@(old)/app":              "sqlite",
	} {
		got, err := (&call{dsn: dsn}).source()
		require.NoError(t, err, dsn)
		require.Equal(t, dialect, got.dialect, dsn)
	}
}

func TestTwoSlashesAfterSQLiteAreRefused(t *testing.T) {
	file := filepath.ToSlash(filepath.Join(t.TempDir(), "app.db"))
	if !strings.HasPrefix(file, "/") {
		t.Skip("an absolute path does not begin with a slash here")
	}

	got := invoke(t.Context(), "sqlite:/"+file, "migrate")
	require.Equal(t, exitUsage, got.code)
	require.Contains(t, got.stderr, "sqlite:data/app.db")
	require.Contains(t, got.stderr, "sqlite:/data/app.db")
	require.NoFileExists(t, file)

	for _, prefix := range []string{"sqlite:", "sqlite://", "/"} {
		got := invoke(t.Context(), prefix+file, "migrate")
		require.Zero(t, got.code, "%s: %s", prefix, got.stderr)
		require.NoError(t, os.Remove(file), prefix)
	}
}
