package docs

import (
	"context"
	"io"
	"regexp"
	"strings"
	"testing"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

var (
	statusConstant = regexp.MustCompile(`Status = "(\w+)"`)
	diagramEdge    = regexp.MustCompile(`(\w+) --> (\w+):`)
	transitionRow  = regexp.MustCompile("(?m)^\\| (`[a-z`, ]+`) \\| `([a-z]+)` \\|")
)

// TestStates compares the diagram in concepts.md and the table in design.md with what the
// processor and the operators' API do to records.
func TestStates(t *testing.T) {
	observed := transitions(t)

	var table []string
	for _, row := range transitionRow.FindAllStringSubmatch(read(t, "../../DESIGN.md"), -1) {
		for from := range strings.SplitSeq(strings.ReplaceAll(row[1], "`", ""), ", ") {
			table = append(table, from+" "+row[2])
		}
	}
	require.ElementsMatch(t, observed, table)

	reached := map[string]bool{}
	for _, edge := range diagramEdge.FindAllStringSubmatch(blocks(t, "../../docs/concepts.md", "mermaid")[0], -1) {
		require.Contains(t, observed, edge[1]+" "+edge[2])
		reached[edge[2]] = true
	}
	statuses := statusConstant.FindAllStringSubmatch(read(t, "../../policy/decide.go"), -1)
	require.NotEmpty(t, statuses)
	for _, status := range statuses {
		require.True(t, reached[status[1]], "the diagram lacks %s", status[1])
	}
}

// records has the columns of a record in each state that an action may treat differently.
var records = []string{
	"status = 'pending'",
	"status = 'pending', attempts = max_attempts",
	"status = 'pending', expires_at = @past",
	"status = 'processing', attempts = 1, lease_token = 'old', leased_until = @past",
	"status = 'processing', attempts = max_attempts, lease_token = 'old', leased_until = @past",
	"status = 'processing', attempts = 1, lease_token = 'old', leased_until = @past, expires_at = @past",
	"status = 'sent', sent_at = @past",
	"status = 'rejected', dead_at = @past, blocks_key = true",
	"status = 'failed', dead_at = @past, blocks_key = true",
	"status = 'cancelled', dead_at = @past",
	"status = 'expired', dead_at = @past",
}

// transitions applies every action to every record, and returns the changes of status as "from to".
// A claim that takes over an expired lease counts as one.
func transitions(t *testing.T) (observed []string) {
	db := installed(t)
	rig.Exec(t, db, "CREATE TABLE transitions (change text)")
	for _, action := range actions(t, db) {
		rig.Exec(t, db, "DELETE FROM outbox")
		for n, columns := range records {
			key := string(rune('a' + n))
			for _, m := range []outbox.Message{
				{Topic: "email", OrderingKey: key},
				{Topic: "email", OrderingKey: key + " keyed", IdempotencyKey: key},
			} {
				columns := strings.ReplaceAll(columns, "@past", "'2020-01-01 00:00:00.000+00:00'")
				rig.Exec(t, db, "UPDATE outbox SET "+columns+" WHERE id = ?", rig.Enqueue(t, db, m)[0].ID)
			}
		}
		rig.Exec(t, db, `CREATE TRIGGER observe AFTER UPDATE ON outbox
			WHEN new.status <> old.status OR new.lease_token <> old.lease_token
			BEGIN INSERT INTO transitions VALUES (old.status || ' ' || new.status); END`)
		action()
		rig.Exec(t, db, "DROP TRIGGER observe")
	}
	require.NoError(t, db.Table("transitions").Distinct().Pluck("change", &observed).Error)
	return observed
}

func actions(t *testing.T, db *gorm.DB) []func() {
	succeeds := func(_ int64, err error) { require.NoError(t, err) }
	respond := func(err error) func() {
		return func() {
			processOnce(t, db, sendEmailWith(func(context.Context, outbox.Delivery) (string, error) {
				return "", err
			}))
		}
	}
	all, blocking := outbox.Filter{Topic: "email", Many: true}, outbox.Filter{BlocksKey: true, Many: true}
	return []func(){
		respond(nil), respond(io.EOF), respond(&policy.Failure{Category: policy.CategoryRejected}),
		func() { succeeds(outbox.Redrive(db, outbox.RedriveOptions{Filter: all})) },
		func() { succeeds(outbox.SendAgain(db, outbox.RedriveOptions{Filter: all})) },
		func() { succeeds(outbox.Redact(db, outbox.CancelOptions{Filter: all})) },
		func() { succeeds(outbox.CancelAll(db, outbox.CancelOptions{Filter: all})) },
		func() { succeeds(outbox.CancelAll(db, outbox.CancelOptions{Filter: blocking})) },
		func() {
			for _, r := range rig.Records(t, db) {
				rig.Enqueue(t, db, outbox.Message{Topic: "email", OrderingKey: *r.OrderingKey, Replace: true})
			}
		},
	}
}
