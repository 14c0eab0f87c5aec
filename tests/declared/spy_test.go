package declared

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/glebarez/sqlite"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/driver/mysql"
	"gorm.io/driver/postgres"
	"gorm.io/gorm"
)

// sent is a statement as the driver has received it.
type sent struct {
	sql  string
	args []string

	unprepared bool // the server refused to prepare it, so its arguments are unknown
}

// spy is a connector that sees every statement below GORM and the plugin.
type spy struct {
	driver driver.Driver
	dsn    string

	mu     sync.Mutex
	before func(sent) // if set, called before each statement
}

// spied opens the database of a handle again, through a spy.
func spied(t *testing.T, db *gorm.DB, cfg gorm.Config) (*gorm.DB, *spy) {
	t.Helper()
	pool, err := db.DB()
	require.NoError(t, err)
	s := &spy{driver: pool.Driver()}
	var dialector gorm.Dialector
	switch d := db.Dialector.(type) {
	case *postgres.Dialector:
		s.dsn, dialector = d.DSN, postgres.New(postgres.Config{Conn: sql.OpenDB(s)})
	case *mysql.Dialector:
		config := mysql.Config{Conn: sql.OpenDB(s), DisableWithReturning: d.DisableWithReturning}
		s.dsn, dialector = d.DSN, mysql.New(config)
	case *sqlite.Dialector:
		s.dsn, dialector = d.DSN, &sqlite.Dialector{Conn: sql.OpenDB(s)}
	}
	return rig.OpenGorm(t, dialector, cfg), s
}

// watch runs a function and returns its statements. It calls before, if set, with each
// statement and the number of earlier ones.
func (s *spy) watch(before func(n int, next sent), run func()) (all []sent) {
	set := func(f func(sent)) {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.before = f
	}
	set(func(next sent) {
		if before != nil {
			before(len(all), next)
		}
		all = append(all, next)
	})
	defer set(nil)
	run()
	return all
}

func (s *spy) see(next sent, args []driver.NamedValue) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.before == nil {
		return
	}
	for _, arg := range args {
		value, _ := driver.DefaultParameterConverter.ConvertValue(arg.Value) // follows pointers
		next.args = append(next.args, fmt.Sprint(value))
	}
	s.before(next)
}

func (s *spy) Driver() driver.Driver { return s.driver }

func (s *spy) Connect(context.Context) (driver.Conn, error) {
	conn, err := s.driver.Open(s.dsn)
	if err != nil {
		return nil, err
	}
	return spiedConn{conn.(fullConn), s}, nil
}

type fullConn interface {
	driver.Conn
	driver.ConnBeginTx
	driver.ConnPrepareContext
	driver.ExecerContext
	driver.QueryerContext
}

type spiedConn struct {
	fullConn
	spy *spy
}

func (c spiedConn) CheckNamedValue(v *driver.NamedValue) error {
	if checker, ok := c.fullConn.(driver.NamedValueChecker); ok {
		return checker.CheckNamedValue(v)
	}
	return driver.ErrSkip
}

// prepares reports whether the driver runs a statement only as a prepared one.
func (c spiedConn) prepares(args []driver.NamedValue) bool {
	return len(args) > 0 && strings.Contains(c.spy.dsn, "@tcp(") // MySQL
}

func (c spiedConn) ExecContext(ctx context.Context, q string, args []driver.NamedValue) (driver.Result, error) {
	if c.prepares(args) {
		return nil, driver.ErrSkip
	}
	c.spy.see(sent{sql: q}, args)
	return c.fullConn.ExecContext(ctx, q, args)
}

func (c spiedConn) QueryContext(ctx context.Context, q string, args []driver.NamedValue) (driver.Rows, error) {
	if c.prepares(args) {
		return nil, driver.ErrSkip
	}
	c.spy.see(sent{sql: q}, args)
	return c.fullConn.QueryContext(ctx, q, args)
}

func (c spiedConn) PrepareContext(ctx context.Context, q string) (driver.Stmt, error) {
	stmt, err := c.fullConn.PrepareContext(ctx, q)
	if err != nil {
		c.spy.see(sent{sql: q, unprepared: true}, nil)
	}
	return spiedStmt{stmt, c.spy, q}, err
}

type spiedStmt struct {
	driver.Stmt
	spy *spy
	sql string
}

func (s spiedStmt) ExecContext(ctx context.Context, args []driver.NamedValue) (driver.Result, error) {
	s.spy.see(sent{sql: s.sql}, args)
	return s.Stmt.(driver.StmtExecContext).ExecContext(ctx, args)
}

func (s spiedStmt) QueryContext(ctx context.Context, args []driver.NamedValue) (driver.Rows, error) {
	s.spy.see(sent{sql: s.sql}, args)
	return s.Stmt.(driver.StmtQueryContext).QueryContext(ctx, args)
}

var (
	writes = regexp.MustCompile(`^(INSERT|UPDATE|DELETE) `)
	// ownWrites are the messages, and the statement that takes SQLite's write lock.
	ownWrites = regexp.MustCompile(`^INSERT INTO .?outbox|^UPDATE \S+ SET \S+ WHERE 0$`)
	// afterCondition is what GORM writes after a condition.
	afterCondition = regexp.MustCompile(`(?s)( ORDER BY [\w ]+)?( LIMIT (\?|\d+))?( +RETURNING .*)?[; ]*$`)
)

// requireWholeConditions requires that each write with the plugin has the arguments and the whole
// condition of a write without it, and that nothing is added that could widen the condition.
func requireWholeConditions(t *testing.T, name string, plain, declared []sent) {
	t.Helper()
	for _, got := range declared {
		if writes.MatchString(got.sql) && !ownWrites.MatchString(got.sql) {
			kept := func(want sent) bool { return keepsCondition(want, got) }
			require.True(t, slices.ContainsFunc(plain, kept),
				"%s: GORM's condition is not in\n%v\nGORM sends\n%v", name, got, plain)
		}
	}
}

func keepsCondition(want, got sent) bool {
	head, condition, conditional := strings.Cut(want.sql, " WHERE ")
	sameArgs := want.unprepared || slices.Equal(want.args, got.args)
	if strings.Fields(head)[0] != strings.Fields(got.sql)[0] || !sameArgs {
		return false
	}
	if !conditional {
		return true
	}
	condition = afterCondition.ReplaceAllString(condition, "")
	_, kept, _ := strings.Cut(got.sql, " WHERE ")
	kept, _, _ = strings.Cut(kept, "\nRETURNING ")
	kept = afterCondition.ReplaceAllString(kept, "")
	condition = strings.TrimSpace(condition)
	narrowed := `^(CASE WHEN )?\(` + regexp.QuoteMeta(condition) + `\n\) (AND IF\(.*,1,0\)|THEN .* END)$`
	return kept == condition || regexp.MustCompile(narrowed).MatchString(kept)
}
