package cost

import (
	"context"
	"testing"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgproto3"
	"github.com/stretchr/testify/require"
)

// customPlans is how often PostgreSQL plans a prepared statement for its arguments. From then on it
// uses a generic plan, if that seems no worse.
const customPlans = 5

// repeater is a tracer of one connection. It gives every statement the plan that it would have if
// its call were repeated. Most calls cannot really be repeated, because they change what they find.
// But PostgreSQL plans a statement when the arguments are bound, so it is enough to repeat that.
type repeater struct {
	t    testing.TB
	seen map[string]bool
}

// TraceQueryStart implements pgx.QueryTracer.
func (r repeater) TraceQueryStart(ctx context.Context, c *pgx.Conn, q pgx.TraceQueryStartData) context.Context {
	args := q.Args
	if len(args) > 0 {
		if _, option := args[0].(pgx.QueryResultFormatsByOID); option {
			args = args[1:]
		}
	}
	if len(args) == 0 || r.seen[q.SQL] {
		return ctx
	}
	r.seen[q.SQL] = true
	if err := bindRepeatedly(context.WithoutCancel(ctx), c, q.SQL, args); err != nil {
		r.t.Errorf("repeat %s: %v", q.SQL, err)
	}
	return ctx
}

// TraceQueryEnd implements pgx.QueryTracer.
func (repeater) TraceQueryEnd(context.Context, *pgx.Conn, pgx.TraceQueryEndData) {}

// bindRepeatedly uses up the custom plans of a statement without running it.
func bindRepeatedly(ctx context.Context, c *pgx.Conn, statement string, args []any) error {
	prepared, err := c.Prepare(ctx, statement, statement) // pgx then uses it for this text
	if err != nil {
		return err
	}
	var encoded pgx.ExtendedQueryBuilder
	if err := encoded.Build(c.TypeMap(), prepared, args); err != nil {
		return err
	}
	server := c.PgConn().Frontend()
	for range customPlans {
		server.Send(&pgproto3.Bind{
			PreparedStatement: prepared.Name, Parameters: encoded.ParamValues,
			ParameterFormatCodes: encoded.ParamFormats,
		})
	}
	server.Send(&pgproto3.Sync{})
	for err = server.Flush(); err == nil; {
		var message pgproto3.BackendMessage
		message, err = c.PgConn().ReceiveMessage(ctx)
		switch message := message.(type) {
		case *pgproto3.ErrorResponse:
			return pgconn.ErrorResponseToPgError(message)
		case *pgproto3.ReadyForQuery:
			return nil
		}
	}
	return err
}

func TestARepeatedStatementHasItsGenericPlan(t *testing.T) {
	d := &database{engine: repeatedPostgres, dsn: repeatedPostgres.start(t)(t)}
	db := d.connect(t, outbox.Plugin{}, nil)
	const query = "SELECT count(*) FROM outbox WHERE id = $1"
	rig.Scalar[int](t, db, query, 1)
	require.Equal(t, 1, rig.Scalar[int](t, db,
		"SELECT generic_plans FROM pg_prepared_statements WHERE statement = ?", query))
}
