package operator

import (
	"context"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

var subject77 = outbox.Filter{Header: outbox.Header{Name: "subject", Value: "77"}}

func TestEveryFunctionSelectsAmongHeadersThatSQLWrote(t *testing.T) {
	rig.EachEngine(t, gorm.Config{}, func(t *testing.T, db *gorm.DB) {
		stored := []string{`{"subject": 77}`, `{"subject": 78}`, `77`, `null`}
		if db.Name() != "postgres" { // which stores only JSON
			stored = append(stored, ``, `{"subject": 77`)
		}
		for _, e := range entrants {
			if slices.Contains(takeNoFilter, e.name) {
				continue
			}
			t.Run(e.name, func(t *testing.T) {
				x := changeTest{t, e, db}
				for i, r := range x.given(slices.Repeat([]outbox.Message{about("acme", "0")}, len(stored))...) {
					rig.Exec(t, db, "UPDATE outbox SET headers = ? WHERE id = ?", stored[i], r.ID)
				}
				x.changes(db, subject77, 1)
			})
		}
	})
}

// headerQuery remembers the last statement that selects by a header.
type headerQuery struct{ pgx.TraceQueryStartData }

func (q *headerQuery) TraceQueryStart(ctx context.Context, _ *pgx.Conn, data pgx.TraceQueryStartData) context.Context {
	if strings.Contains(data.SQL, "@>") {
		q.TraceQueryStartData = data
	}
	return ctx
}

func (*headerQuery) TraceQueryEnd(context.Context, *pgx.Conn, pgx.TraceQueryEndData) {}

func TestTheIndexOfHeadersServesAnInteger(t *testing.T) {
	r := rig.New(t)
	r.Enqueue(5000, outbox.Message{})
	r.Exec("UPDATE outbox SET headers = jsonb_build_object('subject', id)")
	r.Exec("CREATE INDEX outbox_headers ON outbox USING gin (headers jsonb_path_ops)")
	r.Exec("ANALYZE outbox")
	var q headerQuery
	db := r.Open(func(c *pgx.ConnConfig) { c.Tracer = &q })

	n, err := outbox.Count(db, subject77)

	require.NoError(t, err)
	require.EqualValues(t, 1, n)
	var plan string
	explained := db.ConnPool.QueryRowContext(t.Context(), "EXPLAIN (FORMAT YAML) "+q.SQL, q.Args...)
	require.NoError(t, explained.Scan(&plan))
	require.Equal(t, 2, strings.Count(plan, `Index Name: "outbox_headers"`), "one scan for each type:\n%s", plan)
	require.NotContains(t, plan, "Seq Scan")
}

func TestAHugeHeaderIsRefusedBeforeItIsEncoded(t *testing.T) {
	db := rig.OpenSQLite(t, gorm.Config{})
	require.NoError(t, db.Use(outbox.Plugin{}))
	huge := strings.Repeat("<", 90<<20) // six times as long in JSON
	for _, h := range []outbox.Header{{Name: "subject", Value: huge}, {Name: huge, Value: "77"}} {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		_, err := outbox.Count(db, outbox.Filter{Header: h})
		runtime.ReadMemStats(&after)
		require.ErrorIs(t, err, outbox.ErrInvalid)
		require.ErrorContains(t, err, "the headers of a message have at most 16384")
		require.Less(t, after.TotalAlloc-before.TotalAlloc, uint64(len(huge)))
	}
}
