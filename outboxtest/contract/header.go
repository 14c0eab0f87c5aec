package contract

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/gorm-outbox/outbox"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

var headerChecks = []check{
	{"matches exactly", checkHeaderIsExact},
	{"matches an integer that SQL wrote", checkHeaderIsInteger},
	{"never matches the neighbors of a long integer", checkHeaderIsLongInteger},
	{"spares dead messages from Cancel", checkHeaderSparesDead},
	{"is hidden in the operations log", checkHeaderIsHidden},
}

// awkwardTexts differ from each other in ways that a collation, a JSON path or an escape could hide.
var awkwardTexts = []string{
	"a", "A", "a ", " a", "ab", "á", "a\u0301", "ß", "ss", "77", "077", "77.0", "true", "null",
	"a.b", "a[0]", "$", "*", "**", "%", "_", "?", "@a", `"`, `"a"`, `'`, `\`, `\\`, `\"`, `\u0061`,
	"a/b", "<a&b>", "\n", "\t", "\x01", "\u2028", "🚚", "🚛", `{"a":"a"}`, `["a"]`, "a=b",
	"2027-01-05", "2027-01-05 00:00:00", strings.Repeat("long", 1500),
}

func withHeader(h outbox.Header) outbox.Message {
	m := mail("about")
	m.Headers = map[string]string{h.Name: h.Value, "other": "header"}
	return m
}

func checkHeaderIsExact(t *testing.T, db *gorm.DB) {
	install(t, db)
	headers := []outbox.Header{{Name: "", Value: "v"}}
	for _, text := range awkwardTexts {
		headers = append(headers, outbox.Header{Name: text, Value: "v"}, outbox.Header{Name: "n", Value: text})
	}
	var ms []outbox.Message
	for _, h := range headers {
		ms = append(ms, withHeader(h))
	}
	receipts := enqueue(t, db, append(ms, mail("without headers"))...)
	for i, h := range headers {
		page, err := outbox.List(db, outbox.ListOptions{Filter: outbox.Filter{Header: h}})
		require.NoError(t, err, "%.20q", h)
		require.Len(t, page, 1, "%.20q", h)
		require.Equal(t, receipts[i].ID, page[0].ID, "%.20q", h)
	}
	for _, h := range []outbox.Header{{Name: "n"}, {Name: "n", Value: "secret\x00"}, {Name: "n", Value: "secret\xff"}} {
		_, err := outbox.Count(db, outbox.Filter{Header: h})
		require.ErrorIs(t, err, outbox.ErrInvalid, "%q", h)
		require.NotContains(t, err.Error(), "secret")
	}
}

// withSubjects stores a message for each JSON value, with that value as its header "subject".
func withSubjects(t *testing.T, db *gorm.DB, subjects ...string) []int64 {
	t.Helper()
	all := ids(enqueue(t, db, mails(len(subjects))...))
	for i, subject := range subjects {
		change(t, db, values{"headers": `{"other": 78, "subject": ` + subject + `}`}, all[i])
	}
	return all
}

func listSubject(t *testing.T, db *gorm.DB, subject string) []int64 {
	t.Helper()
	f := outbox.Filter{Header: outbox.Header{Name: "subject", Value: subject}}
	return recordIDs(must(outbox.List(db, outbox.ListOptions{Filter: f}))(t))
}

func checkHeaderIsInteger(t *testing.T, db *gorm.DB) {
	install(t, db)
	id := withSubjects(t, db, `77`, `"77"`, `-77`, `0`, `770`, `77.5`, `true`, `"077"`,
		`4503599627370495`, `4503599627370494`)
	for subject, want := range map[string][]int64{
		"77": id[:2], "-77": id[2:3], "0": id[3:4], "077": id[7:8], "4503599627370495": id[8:9],
		"78": nil, "1": nil, "+77": nil, "77.0": nil, "77 ": nil, "77\n": nil, "-0": nil, "ana": nil,
	} {
		require.ElementsMatch(t, want, listSubject(t, db, subject), "%q", subject)
	}
}

func checkHeaderIsLongInteger(t *testing.T, db *gorm.DB) {
	install(t, db)
	subjects := []string{
		"9007199254740992", "9007199254740993", "1541815603606036480", "1541815603606036481",
		"-1541815603606036480", "-1541815603606036481",
		"100000000000000000000", "100000000000000000001",
	}
	longest := map[string]int{"postgres": 21, "sqlite": 20}[db.Name()]
	id := withSubjects(t, db, subjects...)
	for i, subject := range subjects {
		var want []int64
		if len(subject) <= longest {
			want = id[i : i+1]
		}
		require.ElementsMatch(t, want, listSubject(t, db, subject), subject)
	}
	require.Empty(t, listSubject(t, db, "1.0e+20"), "as SQLite prints the last two")
	text := withSubjects(t, db, `"1541815603606036482"`)
	require.Equal(t, text, listSubject(t, db, "1541815603606036482"))
}

func checkHeaderSparesDead(t *testing.T, db *gorm.DB) {
	install(t, db)
	h := outbox.Header{Name: "subject", Value: "77"}
	all := ids(enqueue(t, db, withHeader(h), withHeader(h)))
	change(t, db, ended(outbox.StatusFailed, longAgo), all[0])
	require.NoError(t, db.Transaction(func(tx *gorm.DB) error {
		n, err := outbox.Cancel(tx, outbox.Filter{Header: h})
		require.EqualValues(t, 1, n)
		return err
	}))
	require.Equal(t, outbox.StatusFailed, record(t, db, all[0]).Status)
	require.Equal(t, outbox.StatusCancelled, record(t, db, all[1]).Status)
}

func checkHeaderIsHidden(t *testing.T, db *gorm.DB) {
	install(t, db)
	_, err := outbox.Plugin{}.BeginOperation(db, outbox.Operation{
		Action: "redact", Filter: outbox.Filter{Header: outbox.Header{Name: "subject", Value: "secret"}},
	})
	require.NoError(t, err)
	logged, err := outbox.Operations(db, 1)
	require.NoError(t, err)
	text, err := json.Marshal(logged)
	require.NoError(t, err)
	require.Contains(t, string(text), `"filter":{"header":{"name":"subject","value":"(hidden)"}}`)
}
