// Package planner asks the planner of Vitess where the statements of an application would go. It
// needs no cluster: they run on MariaDB, which the outbox takes for a gate.
package planner

import (
	"context"
	"database/sql"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/tests/internal/oneshard"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/driver/mysql"
	"gorm.io/gorm"
	"vitess.io/vitess/go/test/vschemawrapper"
	vschemapb "vitess.io/vitess/go/vt/proto/vschema"
	"vitess.io/vitess/go/vt/vtenv"
	"vitess.io/vitess/go/vt/vtgate/engine"
	"vitess.io/vitess/go/vt/vtgate/planbuilder"
	"vitess.io/vitess/go/vt/vtgate/vindexes"
)

func TestMain(m *testing.M) { os.Exit(rig.Main(m)) }

const tenant = "acme"

func TestEachStatementStaysOnTheShardOfItsTenant(t *testing.T) {
	keyspace := newKeyspace(t)
	all := statements(t, "8.4.6-Vitess")
	require.NotEmpty(t, all)
	for _, statement := range all {
		require.NoError(t, keyspace.check(statement), statement)
	}
}

func TestTheCheckFindsWhatLeavesTheShard(t *testing.T) {
	keyspace := newKeyspace(t)
	for _, statement := range []string{
		"SELECT id FROM outbox WHERE id = 1", "SELECT @@auto_increment_increment",
		"DELETE FROM outbox WHERE tenant_id = ''", "UPDATE outbox SET attempts = 0",
		"INSERT INTO outbox (tenant_id) VALUES ('acme'), ('')",
	} {
		require.Error(t, keyspace.check(statement), statement)
	}
	var failed int
	for _, statement := range statements(t, "8.4.6") {
		if keyspace.check(statement) != nil {
			failed++
		}
	}
	require.NotZero(t, failed, "of the statements for a plain server")
}

// keyspace plans with the vschema of the tests on a real cluster.
type keyspace struct{ *vschemawrapper.VSchemaWrapper }

func newKeyspace(t *testing.T) keyspace {
	t.Helper()
	source := &vschemapb.SrvVSchema{Keyspaces: map[string]*vschemapb.Keyspace{}}
	for _, name := range []string{"shop", "ids"} {
		var err error
		source.Keyspaces[name], err = vindexes.LoadFormalKeyspace("../schema/" + name + "/vschema.json")
		require.NoError(t, err)
	}
	env := vtenv.NewTestEnv()
	schema := vindexes.BuildVSchema(source, env.Parser())
	wrapper, err := vschemawrapper.NewVschemaWrapper(env, schema, planbuilder.TestBuilder)
	require.NoError(t, err)
	wrapper.Keyspace = schema.Keyspaces["shop"].Keyspace
	return keyspace{wrapper}
}

func (k keyspace) SelectedKeyspace() (*vindexes.Keyspace, error) { return k.Keyspace, nil }

// check returns an error unless the whole statement is routed by the tenant alone.
func (k keyspace) check(statement string) error {
	plan, err := planbuilder.TestBuilder(statement, k, "shop")
	if err != nil || plan.Instructions == nil { // none for a savepoint
		return err
	}
	step := engine.PrimitiveToPlanDescription(plan.Instructions, nil)
	values, _ := step.Other["Values"].([]string)
	if inserted, ok := step.Other["VindexValues"].(map[string]string); ok {
		values = []string{inserted["tenant"]}
	}
	by := strings.Join(values, ", ")
	others := strings.Trim(strings.ReplaceAll(by, "'"+tenant+"'", ""), "(), ")
	if by == "" || others != "" || len(step.Inputs) > 0 {
		return fmt.Errorf("the plan is %s %s by [%s]", step.OperatorType, step.Variant, by)
	}
	return nil
}

// statements returns what the transactions of an application send to a server of this version.
func statements(t *testing.T, version string) []string {
	t.Helper()
	plain := rig.OpenGorm(t, mysql.Open(rig.MariaDBDSN(t)), gorm.Config{})
	require.NoError(t, plain.Use(outbox.Plugin{}))
	require.NoError(t, plain.Exec("CREATE TABLE orders (id serial, tenant_id varchar(255))").Error)
	pool, err := plain.DB()
	require.NoError(t, err)
	g := &gate{DB: pool, version: version}
	db, err := gorm.Open(mysql.New(mysql.Config{Conn: g, SkipInitializeWithVersion: true}))
	require.NoError(t, err)
	require.NoError(t, db.Use(outbox.Plugin{SkipMigrate: true}))
	oneshard.Application(t, db, tenant)
	return g.sent
}

// gate is a pool that has another version, and keeps the statements of its transactions.
type gate struct {
	*sql.DB
	version string
	sent    []string
}

func (g *gate) QueryContext(ctx context.Context, query string, args ...any) (*sql.Rows, error) {
	return g.DB.QueryContext(ctx, strings.ReplaceAll(query, "version()", "'"+g.version+"'"), args...)
}

func (g *gate) BeginTx(ctx context.Context, o *sql.TxOptions) (gorm.ConnPool, error) {
	tx, err := g.DB.BeginTx(ctx, o)
	return &transaction{tx, g}, err
}

func (g *gate) keep(query string, args []any) string {
	g.sent = append(g.sent, mysql.New(mysql.Config{}).Explain(query, args...))
	return query
}

type transaction struct {
	*sql.Tx
	gate *gate
}

func (t *transaction) ExecContext(ctx context.Context, query string, args ...any) (sql.Result, error) {
	return t.Tx.ExecContext(ctx, t.gate.keep(query, args), args...)
}

func (t *transaction) QueryContext(ctx context.Context, query string, args ...any) (*sql.Rows, error) {
	return t.Tx.QueryContext(ctx, t.gate.keep(query, args), args...)
}

func (t *transaction) QueryRowContext(ctx context.Context, query string, args ...any) *sql.Row {
	return t.Tx.QueryRowContext(ctx, t.gate.keep(query, args), args...)
}
