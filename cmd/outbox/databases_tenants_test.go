package main

import (
	"context"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

// region is a database with the default table, so that one command can take several.
func region(t *testing.T, route outbox.Route) *rig {
	t.Helper()
	r := &rig{T: t, dsn: "sqlite:" + filepath.Join(t.TempDir(), "app.db")}
	r.plugin = outbox.Plugin{Table: outbox.DefaultTable, Route: route}
	var err error
	r.db, err = (&call{dsn: r.dsn, plugin: r.plugin, creates: true}).connect(t.Context())
	require.NoError(t, err)
	t.Cleanup(func() { disconnect(r.db) })
	return r
}

// order42 writes a message of a tenant that has order:42 as its keys and in a header.
func (r *rig) order42(tenant string, state values) {
	r.Helper()
	ids := r.enqueue(outbox.Message{
		Topic: "email", TenantID: tenant, IdempotencyKey: "order:42", OrderingKey: "order:42",
		Headers: map[string]string{"about": "order:42"},
	})
	if state != nil {
		r.change(state, ids...)
	}
}

func (r *rig) records() (all []map[string]any) {
	r.Helper()
	require.NoError(r, r.db.Table(r.plugin.Table).Order("id").Find(&all).Error)
	return all
}

// keyedChanges has the state of the messages that each command line takes.
var keyedChanges = map[string]values{
	"cancel --key order:42":                           nil,
	"cancel --ordering-key order:42":                  nil,
	"cancel --header about=order:42":                  nil,
	"redrive --ordering-key order:42 " + sinceLongAgo: failed(),
	"redrive --header about=order:42 " + sinceLongAgo: failed(),
	"redrive --header about=order:42 --waiting": {
		"attempts": 1, "failing_since": longAgo, "due_at": later,
	},
	"purge --header about=order:42":                  sent(),
	"purge --header about=order:42 --older-than 30d": sent(),
	"redact --ordering-key order:42":                 sent(),
	"redact --header about=order:42":                 nil,
	"send-again --key order:42":                      sent(),
	"send-again --ordering-key order:42":             sent(),
	"send-again --header about=order:42":             sent(),
}

const sinceLongAgo = "--died-from 2020-01-01T00:00:00Z"

func TestAKeyOfTwoTenantsIsRefusedAcrossDatabases(t *testing.T) {
	for line, state := range keyedChanges {
		t.Run(line, func(t *testing.T) {
			eu, us := region(t, nil), region(t, nil)
			eu.order42("acme", state)
			us.order42("globex", state)
			acme, globex := eu.records(), us.records()
			args := slices.Clip(append(strings.Fields(line), "--dsn", eu.dsn, "--dsn", us.dsn))

			for _, more := range [][]string{nil, {"--dry-run"}} {
				refused := eu.exits(exitUsage, append(args, more...)...)
				require.Regexp(t, "several tenants have this (key|header).*--tenant", refused.stderr)
				require.Empty(t, refused.stdout)
			}
			require.Equal(t, acme, eu.records())

			eu.ok(append(args, "--tenant", "acme")...)
			require.NotEqual(t, acme, eu.records())
			require.Equal(t, globex, us.records())
		})
	}
}

func TestAKeyOfOneTenantOrNoneIsTakenAcrossDatabases(t *testing.T) {
	for line, state := range keyedChanges {
		for _, tenant := range []string{"acme", ""} {
			t.Run(line+" "+tenant, func(t *testing.T) {
				eu, us := region(t, nil), region(t, nil)
				eu.order42(tenant, state)
				us.order42(tenant, state)
				inEU, inUS := eu.records(), us.records()
				eu.ok(append(strings.Fields(line), "--dsn", eu.dsn, "--dsn", us.dsn)...)
				require.NotEqual(t, inEU, eu.records())
				require.NotEqual(t, inUS, us.records())
			})
		}
	}
}

func TestAPurgeComparesOnlyTheTenantsOfOldRecords(t *testing.T) {
	eu, us := region(t, nil), region(t, nil)
	eu.order42("", sent())
	us.order42("globex", values{"status": "sent", "sent_at": gorm.Expr("created_at")})
	eu.ok("purge", "--header", "about=order:42", "--older-than", "30d", "--dsn", eu.dsn, "--dsn", us.dsn)
	require.Zero(t, eu.count())
	require.EqualValues(t, 1, us.count())
}

func TestARoutedCopyForAnotherTenantIsTakenAcrossDatabases(t *testing.T) {
	route := func(_ *gorm.DB, m outbox.Message) ([]outbox.Message, error) {
		audit := m
		audit.TenantID = "audit"
		return []outbox.Message{m, audit}, nil
	}
	for _, flag := range []string{"--key", "--ordering-key"} {
		eu, us := region(t, route), region(t, route)
		eu.order42("acme", sent()) // only its copy is left to cancel
		us.order42("acme", nil)
		eu.ok("cancel", flag, "order:42", "--dsn", eu.dsn, "--dsn", us.dsn)
		require.Equal(t, map[string]int{"sent": 1, "cancelled": 1}, eu.statuses())
		require.Equal(t, map[string]int{"cancelled": 2}, us.statuses())
	}
}

func TestAKeyWhileADatabaseIsMissing(t *testing.T) {
	missing := "sqlite:" + filepath.Join(t.TempDir(), "us.db")
	cancel := func(eu *rig, code int, more ...string) result {
		return eu.exits(code, append(more, "--key", "order:42", "--dsn", missing, "--dsn", eu.dsn)...)
	}
	eu := region(t, nil)
	eu.order42("acme", nil)
	require.Regexp(t, `another tenant may have this key in \S+us.db.*--tenant.*us.db: `,
		cancel(eu, exitFailed, "cancel").stderr)
	require.Equal(t, map[string]int{"pending": 1}, eu.statuses())
	require.Contains(t, cancel(eu, exitFailed, "cancel", "--tenant", "acme").stderr, "us.db: ")
	require.Equal(t, map[string]int{"cancelled": 1}, eu.statuses())

	eu = region(t, nil)
	eu.order42("", nil)
	require.Contains(t, cancel(eu, exitFailed, "cancel").stderr, "us.db: ")
	require.Equal(t, map[string]int{"cancelled": 1}, eu.statuses())
}

func TestTheCheckOfTenantsGivesUpOnATableThatDoesNotAnswer(t *testing.T) {
	us := region(t, nil)
	pool, err := us.db.DB()
	require.NoError(t, err)
	pool.SetMaxOpenConns(1)
	held, err := pool.Conn(t.Context()) // every statement now waits, as behind LOCK TABLE
	require.NoError(t, err)
	defer func() { require.NoError(t, held.Close()) }()
	defer func(usual time.Duration) { connectTimeout = usual }(connectTimeout)
	connectTimeout = time.Millisecond

	cancel := outbox.Operation{Action: "cancel", Filter: outbox.Filter{OrderingKey: "order:42"}}
	_, err = (&call{plugin: us.plugin}).keyHolders(us.db, cancel, false)
	require.ErrorIs(t, err, context.DeadlineExceeded)
}
