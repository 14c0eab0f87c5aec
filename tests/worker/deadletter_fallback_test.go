package worker

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/driver/postgres"
	"gorm.io/gorm"
	"gorm.io/plugin/dbresolver"
)

// The function passes the payload on as docs/dead-letters.md does.
func TestAFallbackCanCarryEveryPayloadThatWasAccepted(t *testing.T) {
	t.Parallel()
	for name, payload := range map[string]string{
		"96 kB of HTML":   `"` + strings.Repeat("<b>x</b>", 12_000) + `"`,
		"240 kB of array": "[" + strings.Repeat("1,", 120_000) + "1]", // PostgreSQL adds spaces
		"escaped U+FFFD":  `{"name":"Jos\ufffd"}`,
	} {
		t.Run(name, func(t *testing.T) {
			rig.EachEngine(t, gorm.Config{}, func(t *testing.T, db *gorm.DB) {
				r := &rig.Rig{TB: t, DB: db}
				var refused error
				p := r.Processor(db, withDeadLetter(func(tx *gorm.DB, d outbox.Record) error {
					fallback := outbox.Message{Topic: "email", Type: d.Type, Payload: d.Payload}
					_, refused = outbox.Enqueue(tx, fallback)
					return refused
				}))
				r.Enqueue(1, outbox.Message{Type: "bad", Payload: json.RawMessage(payload)})
				require.Equal(t, 1, p.ProcessAll(t.Context()).Rejected)
				require.NoError(t, refused)
				require.Equal(t, []string{"bad"}, fallbacks(t, db))
			})
		})
	}
}

// The resolver's source is not the database of gorm.Open, where GORM begins its transactions.
func TestDeadLetterRunsOnTheSourceOfAResolver(t *testing.T) {
	t.Parallel()
	opened, source := rig.New(t), rig.New(t)
	require.NoError(t, opened.DB.Use(dbresolver.Register(dbresolver.Config{
		Sources: []gorm.Dialector{postgres.New(postgres.Config{Conn: source.DB.ConnPool})},
	})))
	p := opened.Processor(opened.DB.Clauses(dbresolver.Write), withDeadLetter(emailInstead))
	source.Enqueue(1, outbox.Message{Type: "bad"})
	require.Equal(t, outbox.Summary{Claimed: 1, Rejected: 1}, rig.Counts(p.ProcessAll(t.Context())))
	require.Equal(t, []string{"bad"}, fallbacks(t, source.DB))
}
