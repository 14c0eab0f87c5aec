package main

import (
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/gorm-outbox/outbox/internal/testnet"
	"github.com/jackc/pgx/v5/pgproto3"
	"github.com/stretchr/testify/require"
)

// requireDiscreet requires that a run has printed no part of the passwords of this file.
func requireDiscreet(t *testing.T, got result, about any) {
	t.Helper()
	require.NotRegexp(t, "hush|12345", got.stdout+got.stderr, about)
}

// passwordsWith returns start, and start followed by any of the separators in any order. The parts
// between them pass for hosts and ports, so that pgx accepts as many URLs as possible.
func passwordsWith(start string, separators ...string) []string {
	all := []string{start}
	for i, separator := range separators {
		part := "hush.invalid"
		if separator == ":" {
			part = "12345"
		}
		others := slices.Delete(slices.Clone(separators), i, i+1)
		all = append(all, passwordsWith(start+separator+part, others...)...)
	}
	return all
}

func TestPasswordWithAtIsNotPrinted(t *testing.T) {
	addr := testnet.Refusing(t)
	passwords := append(passwordsWith("12345", "@", "/", "?", "#", ":"),
		"hush@", "@hush.invalid", "hush@/hush", "hush@hush.invalid/hush?hush=hush",
		"hush@tcp(hush.invalid)/hush")
	for _, password := range passwords {
		if !strings.Contains(password, "@") {
			continue
		}
		for _, dsn := range []string{
			"postgres://app.invalid:" + password + "@" + addr + "/shop?sslmode=disable",
			"postgresql://app.invalid:" + password + "@" + addr,
			"postgres://db.invalid?password=" + password,
			"postgres://" + addr + "/shop?password=" + password,
		} {
			got := invoke(t.Context(), dsn, "stats")
			require.NotEqual(t, exitOK, got.code, dsn)
			requireDiscreet(t, got, dsn)
		}
	}
}

func TestNoCommandPrintsPasswordWithAt(t *testing.T) {
	dsn := "postgres://app:a@hush.invalid:12345/hush@" + testnet.Refusing(t) + "/shop"
	lines := []string{
		"explain 1", "search x", "cancel --id 1", "redrive --all", "purge --older-than 7d",
		"pause --topic email", "migrate --dry-run",
	}
	for _, cmd := range commands() {
		lines = append(lines, cmd.name)
	}
	for _, line := range lines {
		for _, flags := range [][]string{
			{"--dsn", dsn},
			{"--dsn", dsn, "--dsn", dsn + "2"},
			{"--dsn", dsn, "--dsn", dsn + "2", "--json"},
		} {
			args := append(strings.Fields(line), flags...)
			requireDiscreet(t, invoke(t.Context(), "", args...), args)
		}
	}

	got := invoke(t.Context(), "", "stats", "--dsn", dsn, "--dsn", dsn+"2")
	require.Equal(t, exitFailed, got.code)
	require.Equal(t, "== database 1\n== database 2\n", got.stdout)
	require.Contains(t, got.stderr, "%40")
}

func TestMistypedFlagDoesNotPrintPassword(t *testing.T) {
	const dsn = "postgres://app:hush=a@hush@db.invalid/shop"
	for _, arg := range []string{
		"--dsn " + dsn, "--dsn" + dsn, "---dsn=" + dsn, "--json=" + dsn,
		"---dsn=host=db.invalid password=a@hush",
	} {
		got := invoke(t.Context(), "", "stats", arg)
		require.Equal(t, exitUsage, got.code, arg)
		requireDiscreet(t, got, arg)
	}
}

func TestEscapedAtKeepsTheReasonOfAnError(t *testing.T) {
	addr := testnet.Refusing(t)
	got := invoke(t.Context(), "postgres://app:a%40hush@"+addr+"/shop?options=a%40b", "stats")
	require.Contains(t, got.stderr, addr)
	requireDiscreet(t, got, addr)
}

// TestURLWithSeveralAtsConnects also lets a second connection fail, because the pool opens one at
// any time, and "outbox serve" logs its error.
func TestURLWithSeveralAtsConnects(t *testing.T) {
	for _, dsn := range []string{
		"postgres://app:hush@127.0.0.1:PORT/shop@eu?sslmode=disable",
		"postgres://app:hush@127.0.0.1:PORT/shop?sslmode=disable&application_name=a@b",
		"postgres://127.0.0.1:PORT/shop?sslmode=disable&user=app@eu&password=a@hush",
		"postgres://app:a@hush@db.invalid/shop?sslmode=disable&host=127.0.0.1&port=PORT",
		"postgres://app:a@hush@db.invalid,127.0.0.1:PORT/shop?sslmode=disable",
	} {
		server := startPingable(t)
		_, port, _ := net.SplitHostPort(server.Addr().String())
		c := &call{dsn: strings.ReplaceAll(dsn, "PORT", port)}
		c.plugin.SkipMigrate = true
		db, err := c.reach(t.Context())
		require.NoError(t, err, dsn)
		pool, err := db.DB()
		require.NoError(t, err)

		server.refuse.Store(true)
		pool.SetMaxIdleConns(0)
		err = pool.PingContext(t.Context())
		require.Error(t, err, dsn)
		require.NotContains(t, err.Error(), "hush", dsn)
		disconnect(db)
	}
}

// The name is in the JSON output, and in the routes of "outbox serve".
func TestDatabaseWithSeveralAtsKeepsItsName(t *testing.T) {
	addr := startPingable(t).Addr().String()
	c := &call{dsns: []string{
		"postgres://app:hush@" + addr + "/shop@eu?sslmode=disable",
		"postgres://app:hush@" + addr + "/shop?sslmode=disable&application_name=a@b",
		"postgres://app:a@hush@db.invalid," + addr + "/shop?sslmode=disable",
	}}
	names, err := c.names(t.Context())
	require.NoError(t, err)
	require.Equal(t, []string{addr + "/shop@eu", addr + "/shop", "database 3"}, names)
}

// pingable is a PostgreSQL server that lets everyone in, and answers every query as an empty one.
type pingable struct {
	net.Listener
	refuse atomic.Bool // new connections are closed at once
}

func startPingable(t *testing.T) *pingable {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	t.Cleanup(func() { _ = listener.Close() })
	server := &pingable{Listener: listener}
	go func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			go server.answer(conn)
		}
	}()
	return server
}

func (p *pingable) answer(conn net.Conn) {
	defer func() { _ = conn.Close() }()
	backend := pgproto3.NewBackend(conn, conn)
	if _, err := backend.ReceiveStartupMessage(); err != nil || p.refuse.Load() {
		return
	}
	backend.Send(&pgproto3.AuthenticationOk{})
	for {
		backend.Send(&pgproto3.ReadyForQuery{TxStatus: 'I'})
		if backend.Flush() != nil {
			return
		}
		message, _ := backend.Receive()
		if _, ok := message.(*pgproto3.Query); !ok {
			return
		}
		backend.Send(&pgproto3.EmptyQueryResponse{})
	}
}
