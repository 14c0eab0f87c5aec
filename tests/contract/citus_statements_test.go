package contract

import (
	"context"
	"os"
	"strings"
	"sync"
	"testing"

	"github.com/gorm-outbox/outbox/tests/internal/citus"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/stdlib"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"gorm.io/driver/postgres"
	"gorm.io/gorm"
)

// tracer records the statements that pgx sends.
type tracer struct {
	mu   sync.Mutex
	sent []string
}

// TraceQueryStart implements pgx.QueryTracer.
func (r *tracer) TraceQueryStart(ctx context.Context, _ *pgx.Conn, q pgx.TraceQueryStartData) context.Context {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.sent = append(r.sent, q.SQL)
	return ctx
}

// TraceQueryEnd implements pgx.QueryTracer.
func (*tracer) TraceQueryEnd(context.Context, *pgx.Conn, pgx.TraceQueryEndData) {}

// take returns the statements since the last call.
func (r *tracer) take() (sent []string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	sent, r.sent = r.sent, nil
	return sent
}

func traced(t testing.TB, dsn string) (gorm.Dialector, *tracer) {
	config, err := pgx.ParseConfig(dsn)
	require.NoError(t, err)
	r := &tracer{}
	config.Tracer = r
	return postgres.New(postgres.Config{Conn: stdlib.OpenDB(*config)}), r
}

// postgresLikeCitus returns a function that opens a fresh schema for a check of the contract. The
// check fails if it sends a statement that Citus would refuse, and is not known to do so. This
// covers the statements that GORM builds, which are not in the golden file.
func postgresLikeCitus() func(t testing.TB) gorm.Dialector {
	seen := map[string]error{}
	return func(t testing.TB) gorm.Dialector {
		dialector, r := traced(t, rig.Cluster(t).CreateSchema(t))
		t.Cleanup(func() {
			upserts := false
			for _, statement := range r.take() {
				err, known := seen[statement]
				if !known {
					err = citus.Refusal(statement)
					seen[statement] = err
				}
				if err != nil && strings.Contains(statement, "set_config('outbox.row'") {
					upserts = true
				} else if err != nil && !known {
					t.Errorf("Citus would refuse this statement: %v\n%s", err, statement)
				}
			}
			assert.Equal(t, upserts, citus.IsUpsertCheck(t.Name()),
				"citus.UpsertChecks must list exactly the checks that upsert models with messages")
		})
		return dialector
	}
}

func TestCitusAcceptsTheGoldenStatements(t *testing.T) {
	golden, err := os.ReadFile("../../internal/store/testdata/postgres.sql")
	require.NoError(t, err)
	entries := strings.Split(string(golden), "\n-- name: ")[1:]
	require.Greater(t, len(entries), 50)
	for _, entry := range entries {
		name, statement, _ := strings.Cut(entry, "\n")
		if name == "takeTokens" { // these are sent as literals, which TestContract verifies
			statement = strings.NewReplacer("@rate", "1", "@slack", "1").Replace(statement)
		}
		assert.NoError(t, citus.Refusal(statement), name)
	}
}

func TestTheFunctionsAllowedForCitusAreImmutable(t *testing.T) {
	db := rig.OpenGorm(t, rig.PostgresSchema(t), gorm.Config{})
	const volatility = `SELECT coalesce(string_agg(DISTINCT CAST(provolatile AS text), ''), 'missing')
		FROM pg_proc WHERE proname = ?`
	for _, name := range citus.Immutable {
		assert.Equal(t, "i", rig.Scalar[string](t, db, volatility, name), name)
	}
}
