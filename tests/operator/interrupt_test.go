package operator

import (
	"context"
	"fmt"
	"net/url"
	"os"
	"regexp"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	driver "github.com/go-sql-driver/mysql"
	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/tests/internal/proxy"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"gorm.io/driver/mysql"
	"gorm.io/driver/postgres"
	"gorm.io/gorm"
	"gorm.io/gorm/logger"
)

// TestInterruptedActionsReportWhatTheyChanged interrupts every bulk action at each of its
// statements, after the server has run it and before the client has the reply. After a request to
// stop, every count must equal the number of changed rows. After a lost connection or process, a
// count may be lower if it says so.
//
// Most chunks are one statement on PostgreSQL, and a transaction on MariaDB.
func TestInterruptedActionsReportWhatTheyChanged(t *testing.T) {
	rig.Long(t, "hundreds of interruptions")
	for _, part := range []struct {
		name string
		open func(*testing.T) *server
		run  func(*trial, interruption) claim
	}{
		{"API on postgres", openPostgres, (*trial).callAPI},
		{"API on mariadb", openMariaDB, (*trial).callAPI},
		{"command", openPostgres, (*trial).runCommand},
	} {
		t.Run(part.name, func(t *testing.T) {
			t.Parallel()
			s := part.open(t)
			for _, a := range actions {
				t.Run(a.name, func(t *testing.T) {
					x := &trial{T: t, server: s, action: a, size: 3}
					if part.name == "API on postgres" {
						x.size = max(x.size, a.large)
					}
					restore := a.prepare(t, s.db, x.size)
					x.interruptEach(stop, restore, part.run)
					if part.name != "command" || a.killed {
						x.interruptEach(disconnect, restore, part.run)
					}
					if part.name == "command" && a.killed {
						x.interruptEach(kill, restore, part.run)
					}
				})
			}
		})
	}
}

// interruption is a way in which an action ends early.
type interruption string

const (
	stop       interruption = "stop" // a cancelled context, or Ctrl-C
	disconnect interruption = "disconnect"
	kill       interruption = "kill"
)

// claim is a count that an operator is given.
type claim struct {
	n       int64
	atLeast bool // it is presented as a lower bound, or there is none
}

// trial is one run of an action.
type trial struct {
	*testing.T
	*server
	action   action
	size     int          // number of records
	at       int          // number of the statement to interrupt, from 1
	seen     atomic.Int64 // statements so far
	unlogged bool         // the command has said that it could not record the operation
}

func (x *trial) interruptEach(how interruption, restore func(), run func(*trial, interruption) claim) {
	for x.at = 1; ; x.at++ {
		restore()
		x.seen.Store(0)
		result := run(x, how)
		x.awaitIdle(x.T)
		changed := rig.Scalar[int64](x, x.db, x.action.changed, x.size)
		for who, c := range x.logged(changed, map[string]claim{"the result": result}) {
			if c.n > changed || c.n < changed && (!c.atLeast || how == stop) {
				x.Errorf("%s at statement %d: %s says %+v, but %d rows changed",
					how, x.at, who, c, changed)
			}
		}
		if int(x.seen.Load()) < x.at { // it ran to its end
			require.Positive(x, changed)
			require.Equal(x, claim{n: changed}, result)
			require.Greater(x, x.at, 1, "no statement was recognized")
			return
		}
	}
}

// statement matches the start of a statement.
var statement = regexp.MustCompile(`(?i)^\s*(select|with|insert|update|delete|set|begin|start|commit)\b`)

// header is the number of bytes before the text of a statement, in both protocols.
const header = 5

// interrupt calls f before the reply to the trial's statement.
func (x *trial) interrupt(f func()) {
	x.proxy.OnClient(func(chunk []byte) {
		if len(chunk) > header && statement.Match(chunk[header:]) && int(x.seen.Add(1)) == x.at {
			x.proxy.BeforeNextReply(f)
		}
	})
}

// reaction is how long a reply is held back after a request to stop. A client that gives up on its
// statement does so meanwhile. No correct result depends on it.
const reaction = 10 * time.Millisecond

// callAPI runs the action as an operation, as the dashboard does.
func (x *trial) callAPI(how interruption) claim {
	db, err := gorm.Open(x.dialector(x.proxied), &gorm.Config{Logger: logger.Discard})
	require.NoError(x, err)
	pool, err := db.DB()
	require.NoError(x, err)
	defer pool.Close()
	require.NoError(x, db.Use(outbox.Plugin{SkipMigrate: true}))
	name, _, _ := strings.Cut(x.action.args, " ")
	o, err := outbox.Plugin{}.BeginOperation(x.db, outbox.Operation{Action: name, Filter: byTopic})
	require.NoError(x, err)
	ctx, cancel := context.WithCancel(x.Context())
	defer cancel()
	x.interrupt(map[interruption]func(){
		stop: func() {
			cancel()
			time.Sleep(reaction)
		},
		disconnect: x.proxy.Cut,
	}[how])
	defer x.proxy.OnClient(nil)
	o, err = outbox.Plugin{}.RunOperation(db.WithContext(ctx), o, x.action.call)
	if how == stop && err != nil {
		assert.ErrorIs(x, err, context.Canceled)
	}
	return claim{o.Done, o.State == outbox.OperationFailed}
}

// count matches the result of the command, and that of an operation in the dashboard.
var count = regexp.MustCompile(
	`(?i)(at least )?([\d,]+) (?:of [\d,]+ )?(?:record|message|marker|lease)`)

func (x *trial) parse(text string) claim {
	match := count.FindStringSubmatch(text)
	require.NotNil(x, match, text)
	n, err := strconv.ParseInt(strings.ReplaceAll(match[2], ",", ""), 10, 64)
	require.NoError(x, err)
	return claim{n, match[1] != ""}
}

func (x *trial) runCommand(how interruption) claim {
	p := command(x.T, x.proxied, strings.Fields(x.action.args)...)
	started := make(chan struct{})
	x.interrupt(func() {
		<-started
		switch how {
		case stop:
			_ = p.Process.Signal(os.Interrupt)
			time.Sleep(reaction)
		case kill:
			_ = p.Process.Kill()
			fallthrough
		case disconnect:
			x.proxy.Cut()
		}
	})
	defer x.proxy.OnClient(nil)
	require.NoError(x, p.Start())
	close(started)
	_ = p.Wait() // the output tells the result
	x.unlogged = how == disconnect && strings.Contains(p.stderr.String(), "not recorded")
	if p.stdout.Len() == 0 {
		require.False(x, p.ProcessState.Success())
		return claim{atLeast: how == kill} // without a count, the command has changed nothing
	}
	return x.parse(p.stdout.String())
}

// logged adds what the operations log says once its process has been gone for a while. If that is
// not the number of changed rows, it reads how the command and the dashboard present it.
func (x *trial) logged(changed int64, claims map[string]claim) map[string]claim {
	rig.Exec(x, x.db, "UPDATE outbox_operations SET updated_at = '2020-01-01 00:00:00'")
	all, err := outbox.Operations(x.db, 1)
	require.NoError(x, err)
	if len(all) == 0 {
		if !x.unlogged && !strings.Contains(x.action.args, "--consumed") { // it changes no message
			// A release is recorded afterwards, so a lost process can leave no record.
			claims["the empty log"] = claim{atLeast: x.action.name == "release"}
		}
		return claims
	}
	o := all[0]
	exact := o.State == outbox.OperationFinished || o.State == outbox.OperationStopped
	claims["the log"] = claim{o.Done, !exact}
	if o.Done == changed {
		return claims
	}
	if o.Action != "release" { // its page has no count
		text := page(x.T, x.db, fmt.Sprint("/operations/", o.ID))
		shown := x.parse(text[strings.Index(text, `class="lead"`):])
		shown.atLeast = shown.atLeast && !strings.Contains(text, "The rest is unchanged")
		claims["the dashboard"] = shown
	}
	p := command(x.T, x.direct, "operations")
	require.Zero(x, p.run(x.T), p.stderr.String())
	done := strings.Fields(strings.Split(p.stdout.String(), "\n")[1])[4]
	n, err := strconv.ParseInt(strings.TrimSuffix(done, "+"), 10, 64)
	require.NoError(x, err)
	claims["outbox operations"] = claim{n, strings.HasSuffix(done, "+")}
	return claims
}

// server is a database with an outbox, and a proxy in front of it. Clients of the proxy send each
// statement as one piece of text.
type server struct {
	db              *gorm.DB // bypasses the proxy, on one connection
	proxy           *proxy.Proxy
	direct, proxied string // DSNs
	dialector       func(dsn string) gorm.Dialector
	others          string // counts the other connections to the database
}

func openPostgres(t *testing.T) *server {
	s := &server{
		direct: rig.CreateDatabase(t),
		others: `SELECT count(*) FROM pg_stat_activity WHERE datname = current_database()
			AND backend_type = 'client backend' AND pid <> pg_backend_pid()`,
	}
	u, err := url.Parse(s.direct)
	require.NoError(t, err)
	s.start(t, postgres.Open(s.direct), u.Host, "SELECT setval('outbox_id_seq', 100000)")
	u.Host = s.proxy.Addr()
	s.proxied = u.String() + "&default_query_exec_mode=simple_protocol"
	s.dialector = postgres.Open
	return s
}

func openMariaDB(t *testing.T) *server {
	s := &server{
		direct: rig.MariaDBDSN(t),
		others: `SELECT count(*) FROM information_schema.processlist
			WHERE db = database() AND id <> connection_id()`,
	}
	config, err := driver.ParseDSN(s.direct)
	require.NoError(t, err)
	s.start(t, mysql.Open(s.direct), config.Addr, "ALTER TABLE outbox AUTO_INCREMENT = 100000")
	config.Addr, config.InterpolateParams = s.proxy.Addr(), true
	require.NoError(t, driver.SetLogger(&driver.NopLogger{})) // it logs every lost connection
	s.proxied = config.FormatDSN()
	s.dialector = mysql.Open
	return s
}

// start creates the outbox and the proxy. skipIDs leaves a gap after the first record, so that a
// search takes several statements, as it does in a large table.
func (s *server) start(t *testing.T, dialector gorm.Dialector, addr, skipIDs string) {
	s.db = rig.OpenGorm(t, dialector, gorm.Config{})
	require.NoError(t, s.db.Use(outbox.Plugin{}))
	pool, err := s.db.DB()
	require.NoError(t, err)
	pool.SetMaxOpenConns(1)
	rig.Enqueue(t, s.db, outbox.Message{Topic: "other"})
	rig.Exec(t, s.db, skipIDs)
	s.proxy, err = proxy.New(addr)
	require.NoError(t, err)
	t.Cleanup(s.proxy.Close)
}

// awaitIdle waits until the server has finished what the clients of the proxy sent.
func (s *server) awaitIdle(t *testing.T) {
	rig.Await(t, "the end of the connections", func() bool {
		return rig.Scalar[int](t, s.db, s.others) == 0
	})
}
