package operator

import (
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/internal/health"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

// entrant is an exported function that selects messages. It returns how many it has seen or changed.
type entrant = changer

const (
	waits   = "status = 'pending'"
	failing = "attempts = 1, failing_since = created_at, last_error_category = 'network'"
	died    = "status = 'failed', dead_at = created_at, last_error_category = 'network'"
)

func length[T any](found []T, err error) (int64, error) { return int64(len(found)), err }

func one(err error) (int64, error) {
	switch {
	case errors.Is(err, gorm.ErrRecordNotFound):
		return 0, nil
	case err != nil:
		return 0, err
	}
	return 1, nil
}

var entrants = append(slices.Clone(changers), []entrant{
	{"List", waits, func(db *gorm.DB, f outbox.Filter) (int64, error) {
		return length(outbox.List(db, outbox.ListOptions{Filter: f, Reveal: true}))
	}},
	{"Search", waits, func(db *gorm.DB, f outbox.Filter) (int64, error) {
		found, err := outbox.Search(db, outbox.SearchOptions{Filter: f, Count: true})
		return found.Total, err
	}},
	{"Search for a text", waits, func(db *gorm.DB, f outbox.Filter) (int64, error) {
		text := fmt.Sprint(f.IDs[0])
		f.IDs = nil
		found, err := outbox.Search(db, outbox.SearchOptions{Text: text, Filter: f})
		return length(found.Records, err)
	}},
	{"Get", waits, func(db *gorm.DB, f outbox.Filter) (int64, error) {
		_, err := outbox.Get(db, f.IDs[0], outbox.GetOptions{TenantID: f.TenantID, Reveal: true})
		return one(err)
	}},
	{"Explain", waits, func(db *gorm.DB, f outbox.Filter) (int64, error) {
		_, err := outbox.Explain(db, f.IDs[0])
		return one(err)
	}},
	{"ExplainWithoutText", waits, func(db *gorm.DB, f outbox.Filter) (int64, error) {
		_, err := health.ExplainWithoutText(db, outbox.Plugin{}, f.IDs[0]) // for the dashboard
		return one(err)
	}},
	{"Revise", waits, func(db *gorm.DB, f outbox.Filter) (n int64, err error) {
		err = db.Transaction(func(tx *gorm.DB) error {
			revised, err := outbox.Revise(tx, f.IDs[0], outbox.Revision{Payload: 1, TenantID: f.TenantID})
			if revised {
				n++
			}
			return err
		})
		return n, err
	}},
	{"Count", waits, outbox.Count},
	{"Remaining", waits, func(db *gorm.DB, f outbox.Filter) (int64, error) {
		left, err := outbox.Remaining(db, f)
		return left.Total(), err
	}},
	{"Failing", failing, func(db *gorm.DB, f outbox.Filter) (int64, error) { return length(outbox.Failing(db, f)) }},
	{"Failures", died, func(db *gorm.DB, f outbox.Filter) (int64, error) { return length(outbox.Failures(db, f)) }},
	{"FailuresByCause", died, func(db *gorm.DB, f outbox.Filter) (int64, error) {
		return length(outbox.FailuresByCause(db, f))
	}},
	{"FailuresByTenant", died, func(db *gorm.DB, f outbox.Filter) (int64, error) {
		return length(outbox.Plugin{}.FailuresByTenant(db, f))
	}},
	{"FailuresByTenant waiting", failing, func(db *gorm.DB, f outbox.Filter) (int64, error) {
		f.Statuses = []outbox.Status{outbox.StatusPending}
		return length(outbox.Plugin{}.FailuresByTenant(db, f))
	}},
	{"EarliestExpiry", died + ", expires_at = " + future, func(db *gorm.DB, f outbox.Filter) (int64, error) {
		expiry, err := health.ReadExpiry(db, outbox.Plugin{}, f, false) // for the dashboard and the command
		if expiry.At.IsZero() {
			return 0, err
		}
		return 1, err
	}},
	{"CountExpired", "status = 'expired', dead_at = created_at", func(db *gorm.DB, f outbox.Filter) (int64, error) {
		n, _, err := health.CountExpired(db, outbox.Plugin{}, f)
		return n, err
	}},
	{"KeyHolders", waits, func(db *gorm.DB, f outbox.Filter) (int64, error) {
		redact := outbox.Operation{Action: "redact", Filter: f}
		return length(health.KeyHolders(db, outbox.Plugin{}, redact, false)) // for several databases
	}},
	{"StatsByPeriod", died, func(db *gorm.DB, f outbox.Filter) (int64, error) {
		now := time.Now()
		stats, err := outbox.StatsByPeriod(db, outbox.PeriodOptions{
			From: now.Add(-time.Hour), To: now.Add(time.Hour), Step: time.Hour, TenantID: f.TenantID,
		})
		return length(stats.Causes, err)
	}},
}...)

// selectNothing lists the functions whose filter or ID selects no message.
var selectNothing = []string{
	"BeginOperation", "RunOperation", // they only log their filter
	"GetOperation", "StopOperation", // the ID is that of an operation
}

func TestNoFunctionGetsPastATenantsHandle(t *testing.T) {
	rig.EachEngine(t, gorm.Config{}, func(t *testing.T, db *gorm.DB) {
		ofAcme := func(db *gorm.DB) *gorm.DB { return db.Where("tenant_id = ?", "acme") }
		scoped := db.Scopes(ofAcme).Session(&gorm.Session{})
		for _, e := range entrants {
			t.Run(e.name, func(t *testing.T) {
				x := changeTest{t, e, db}
				given := func(tenant string) []int64 { return []int64{x.given(reminder(tenant, "1"))[0].ID} }
				id := given("globex")
				x.refuses(scoped, outbox.Filter{IDs: id}, "Where and Scopes")
				if strings.HasPrefix(e.name, "Explain") { // it takes no tenant
					x.refuses(scoped, outbox.Filter{IDs: id}, "call Get with a TenantID")
				} else {
					before := rig.Records(t, db)
					x.changes(scoped, outbox.Filter{IDs: id, TenantID: "acme"}, 0)
					x.changes(db, outbox.Filter{IDs: id, TenantID: "acme"}, 0)
					require.Equal(t, before, rig.Records(t, db))
					x.changes(scoped, outbox.Filter{IDs: given("acme"), TenantID: "acme"}, 1)
				}
				x.changes(db, outbox.Filter{IDs: given("globex")}, 1)
				x.changes(scoped, outbox.Filter{IDs: given("")}, 1)
			})
		}
	})
}

func TestEveryFunctionThatSelectsMessagesIsTested(t *testing.T) {
	names, err := filepath.Glob("../../*.go")
	require.NoError(t, err)
	var functions []*ast.FuncDecl
	structs := map[string]*ast.FieldList{}
	for _, name := range slices.DeleteFunc(names, func(n string) bool { return strings.HasSuffix(n, "_test.go") }) {
		file, err := parser.ParseFile(token.NewFileSet(), name, nil, 0)
		require.NoError(t, err)
		ast.Inspect(file, func(node ast.Node) bool {
			if f, ok := node.(*ast.FuncDecl); ok && f.Name.IsExported() {
				functions = append(functions, f)
			} else if spec, ok := node.(*ast.TypeSpec); ok {
				if s, ok := spec.Type.(*ast.StructType); ok {
					structs[spec.Name.Name] = s.Fields
				}
			}
			return true
		})
	}
	found := map[string]bool{}
	for _, f := range functions {
		if mentions(f.Type.Params, "int64", nil) || mentions(f.Type.Params, "Filter", structs) {
			found[f.Name.Name] = true
		}
	}
	require.True(t, found["Purge"] && found["Get"] && found["Count"], "the search works")
	for name := range found {
		tested := slices.ContainsFunc(entrants, func(e entrant) bool { return e.name == name })
		require.True(t, tested || slices.Contains(selectNothing, name), "add %s to entrants", name)
	}
}

// mentions reports whether fields have a type, themselves or in one of the structs.
func mentions(fields *ast.FieldList, typ string, structs map[string]*ast.FieldList) (found bool) {
	for _, field := range fields.List {
		ast.Inspect(field.Type, func(node ast.Node) bool {
			if name, ok := node.(*ast.Ident); ok {
				inner := structs[name.Name]
				found = found || name.Name == typ || inner != nil && mentions(inner, typ, structs)
			}
			_, isFunction := node.(*ast.FuncType)
			return !isFunction
		})
	}
	return found
}

func TestACountWithALimitStopsAtItOnAScopedHandle(t *testing.T) {
	rig.EachEngine(t, gorm.Config{}, func(t *testing.T, db *gorm.DB) {
		rig.Enqueue(t, db, rig.Mail("a"), rig.Mail("b"))
		scoped := db.Where("deleted_at IS NULL").Session(&gorm.Session{})
		n, err := outbox.Count(scoped, outbox.Filter{All: true, Limit: 2})
		require.NoError(t, err)
		require.EqualValues(t, 2, n)
		rig.Enqueue(t, db, reminder("globex", "1"))
		_, err = outbox.Count(scoped, outbox.Filter{All: true, Limit: 3})
		require.ErrorContains(t, err, "Where and Scopes")
	})
}

func TestAnEmptyValueDoesNotWidenAList(t *testing.T) {
	rig.EachEngine(t, gorm.Config{}, func(t *testing.T, db *gorm.DB) {
		rig.Enqueue(t, db, reminder("acme", "1"), reminder("acme", "2"))
		f := outbox.Filter{TenantID: "acme", Type: "reminder", Recipient: ""}
		for _, handle := range []*gorm.DB{db, rig.Begin(t, db)} {
			_, err := outbox.List(handle, outbox.ListOptions{Filter: f})
			require.ErrorIs(t, err, outbox.ErrInvalid)
			require.Regexp(t, "empty by mistake.*set Many.*everybody's messages", err)
		}
		f.Many = true
		page, err := outbox.List(db, outbox.ListOptions{Filter: f})
		require.NoError(t, err)
		require.Len(t, page, 2)
	})
}

// takeNoFilter lists the entrants that need an ID, or that select only by a period and a tenant.
var takeNoFilter = []string{
	"Get", "Explain", "ExplainWithoutText", "Revise", "Search for a text", "StatsByPeriod",
}

// onlyCount lists the entrants that return numbers, groups or a time, but no record.
var onlyCount = []string{
	"Count", "Remaining", "Failing", "Failures", "FailuresByCause", "FailuresByTenant",
	"FailuresByTenant waiting", "EarliestExpiry", "CountExpired", "KeyHolders",
}

func TestNoFunctionReturnsRecordsForAnEmptyValue(t *testing.T) {
	rig.EachEngine(t, gorm.Config{}, func(t *testing.T, db *gorm.DB) {
		for _, e := range entrants {
			if slices.Contains(takeNoFilter, e.name) || slices.Contains(onlyCount, e.name) {
				continue
			}
			t.Run(e.name, func(t *testing.T) {
				x := changeTest{t, e, db}
				x.given(reminder("acme", "1"), reminder("acme", "2"), reminder("globex", "3"))
				x.refuses(db, outbox.Filter{TenantID: "acme", Recipient: ""}, "set Many")
				x.refuses(db, outbox.Filter{Topic: "email", IdempotencyKey: "", OrderingKey: ""}, "set Many")
				x.changes(db, outbox.Filter{TenantID: "acme", Many: true}, 2)
			})
		}
	})
}

func TestOnlyATextNarrowsASearch(t *testing.T) {
	rig.EachEngine(t, gorm.Config{}, func(t *testing.T, db *gorm.DB) {
		rig.Enqueue(t, db, reminder("acme", "ana"), reminder("acme", "bo"), outbox.Message{Topic: "sms", TenantID: "acme"})
		search := func(text string, words bool) (int64, error) {
			found, err := outbox.Search(db, outbox.SearchOptions{
				Text: text, Filter: outbox.Filter{TenantID: "acme"}, Recipients: true, Words: words, Payloads: words,
			})
			return length(found.Records, err)
		}
		for _, words := range []bool{false, true} {
			for _, blank := range []string{"", " \r\n"} {
				n, err := search(blank, words)
				require.ErrorIs(t, err, outbox.ErrInvalid)
				require.ErrorContains(t, err, "set Many")
				require.Zero(t, n)
			}
			for text, want := range map[string]int64{"ana": 1, "\ufeff": 0, "\u200e \u200e": 0, "#": 0, `""`: 0} {
				n, err := search(text, words)
				require.NoError(t, err)
				require.Equal(t, want, n, "%q", text)
			}
		}
	})
}

func about(tenant, subject string) outbox.Message {
	return outbox.Message{Topic: "email", TenantID: tenant, Headers: map[string]string{"subject": subject}}
}

func TestEveryFunctionSelectsByAHeader(t *testing.T) {
	rig.EachEngine(t, gorm.Config{}, func(t *testing.T, db *gorm.DB) {
		for i, e := range entrants {
			if slices.Contains(takeNoFilter, e.name) {
				continue
			}
			t.Run(e.name, func(t *testing.T) {
				x := changeTest{t, e, db}
				x.given(about("acme", "77"), about("acme", "78"), about("globex", "78"), rig.Mail("plain"))
				subject := func(id string) outbox.Header { return outbox.Header{Name: "subject", Value: id} }
				x.refuses(db, outbox.Filter{Header: subject(""), TenantID: "acme", Many: true}, "Header.Value is empty")
				if i < len(changers) {
					x.refuses(db, outbox.Filter{Header: subject("78")}, "several tenants")
				}
				x.changes(db, outbox.Filter{Header: subject("79")}, 0)
				x.changes(db, outbox.Filter{Header: subject("77")}, 1)
				x.changes(db, outbox.Filter{Header: subject("78"), TenantID: "globex"}, 1)
			})
		}
	})
}
