package docs

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

// insertStatement is in programs and triggers of users, so it must work with every later release.
const insertStatement = `INSERT INTO outbox (topic, type, recipient, payload, message_id, replaces,
	status, attempts, max_attempts, due_at, created_at, updated_at)
VALUES ('email', 'order_confirmation', 'ana@example.com', '{"order": 7}', gen_random_uuid(), 0,
	'pending', 0, 16, now(), now(), now())
`

// insertRow matches a row of the table with the functions of the other engines.
var insertRow = regexp.MustCompile("(?m)^\\| (MySQL, MariaDB|SQLite) \\| `(.+)` \\| `(.+)` \\|$")

// TestDocumentedInsertIsDelivered enqueues a message in a trigger, with the statement of the guide.
func TestDocumentedInsertIsDelivered(t *testing.T) {
	guide, err := os.ReadFile("../../docs/enqueueing.md")
	require.NoError(t, err)
	require.Contains(t, string(guide), "```sql\n"+insertStatement+"```")
	inserts := map[string]string{"postgres": insertStatement}
	for _, row := range insertRow.FindAllStringSubmatch(string(guide), -1) {
		insert := strings.NewReplacer("gen_random_uuid()", row[2], "now()", row[3]).Replace(insertStatement)
		if row[1] == "SQLite" {
			inserts["sqlite"] = insert
		} else {
			inserts["mysql"], inserts["mariadb"] = insert, insert
		}
	}
	rig.EachEngine(t, gorm.Config{}, func(t *testing.T, db *gorm.DB) {
		engine := t.Name()[strings.LastIndex(t.Name(), "/")+1:]
		require.NoError(t, db.Exec("CREATE TABLE shop_orders (id int PRIMARY KEY)").Error)
		for _, statement := range trigger(engine, inserts[engine]) {
			require.NoError(t, db.Exec(statement).Error)
		}
		for id := range 3 { // a repeated message id would be refused
			require.NoError(t, db.Exec("INSERT INTO shop_orders VALUES (?)", id).Error)
		}
		box := &rig.Mailbox{}
		require.Equal(t, outbox.Summary{Claimed: 3, Sent: 3}, rig.Drain(t, db, box))
		require.JSONEq(t, `{"order": 7}`, string(box.Deliveries()[0].Payload))
	})
}

// trigger returns the statements for a trigger that runs the insert for each order.
func trigger(engine, insert string) []string {
	const after = "CREATE TRIGGER enqueue AFTER INSERT ON shop_orders FOR EACH ROW "
	switch engine {
	case "postgres":
		return []string{
			"CREATE FUNCTION enqueue() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN " + insert +
				"; RETURN NULL; END $$",
			after + "EXECUTE FUNCTION enqueue()",
		}
	case "sqlite":
		return []string{after + "BEGIN " + insert + "; END"}
	default:
		return []string{after + insert}
	}
}
