package operator

import (
	"database/sql"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

const eventID = "7b1e4a52-3c0d-4f6e-9a18-5d2c8e7f0b34"

var (
	byMailbox  = outbox.Filter{Recipient: mailbox}
	byPhone    = outbox.Filter{Recipient: phone}
	byCustomer = outbox.Filter{OrderingKey: "customer:77"}
)

func byID(id int64) []outbox.Filter { return []outbox.Filter{{IDs: []int64{id}}} }

// event is a webhook about the person, which is not addressed to her.
func event(change func(m *outbox.Message)) outbox.Message {
	m := message("webhook", "", change)
	m.Type = "event"
	return m
}

// histories put the person's data into the outbox, and return how personal-data.md selects it.
var histories = map[string]func(s *shop) []outbox.Filter{
	"spellings of an address": func(s *shop) []outbox.Filter {
		for _, to := range []string{
			"quokka@example.com", "quokka@example.com ", "\tquokka@example.com",
			"QUOKKA@Example.COM", "Ana <quokka@example.com>", "Ana < quokka@example.com> ",
			"quokka@example.com (Ana)", `"quokka"@example.com`, `"quok\ka"@example.com`,
			"quokka@ example.com", "Friends: quokka@example.com;",
			"\u200fquokka@example.com", "quokka@example.com\u200b",
		} {
			s.enqueue(message("email", to, nil))
			require.Equal(s, 1, s.deliver().Sent, "the transport accepts %q", to)
		}
		return []outbox.Filter{byMailbox}
	},
	"an unquoted name": func(s *shop) []outbox.Filter {
		for _, to := range []string{"Acme, Inc. <quokka@example.com>", "Ana: [VIP] <QUOKKA@example.com> "} {
			s.enqueue(message("email", to, nil))
			require.Equal(s, 1, s.deliver().Rejected, "the transport refuses %q", to)
		}
		return []outbox.Filter{byMailbox, byPhone}
	},
	"spellings of a number": func(s *shop) []outbox.Filter {
		for _, to := range []string{phone, "491517654321", " +49 (151) 7654321", "49-151/7654.321"} {
			s.enqueue(message("whatsapp", to, nil))
			require.Equal(s, 1, s.deliver().Sent, "the transport accepts %q", to)
		}
		return []outbox.Filter{byPhone}
	},
	"rejected, redriven and sent by a fallback": func(s *shop) []outbox.Filter {
		s.failure = errRejected
		s.enqueue(message("email", mailbox, nil))
		require.Equal(s, 1, s.deliver().Sent)
		_, err := outbox.Redrive(s.db, outbox.RedriveOptions{Filter: byMailbox})
		require.NoError(s, err)
		require.Equal(s, 1, s.deliver().Rejected)
		return []outbox.Filter{byMailbox, byPhone}
	},
	"bounced and sent by a fallback": func(s *shop) []outbox.Filter {
		id := s.enqueue(message("email", mailbox, nil))
		s.deliver()
		s.transaction(func(tx *gorm.DB) (bool, error) {
			return outbox.RecordReport(tx, outbox.DeliveryReport{
				ExternalID: rig.Scalar[string](s, tx, "SELECT external_id FROM outbox WHERE id = ?", id),
				Status:     outbox.ReportBounced, At: time.Now(),
			})
		})
		require.Equal(s, 1, s.deliver().Sent)
		return []outbox.Filter{byMailbox, byPhone}
	},
	"revised": func(s *shop) []outbox.Filter {
		id := s.enqueue(message("email", marker+"@exmaple.com", nil))
		s.transaction(func(tx *gorm.DB) (bool, error) {
			return outbox.Revise(tx, id, outbox.Revision{Recipient: &byMailbox.Recipient})
		})
		s.deliver()
		return []outbox.Filter{byMailbox}
	},
	"sent again to a corrected address": func(s *shop) []outbox.Filter {
		s.sendAgain(s.sendAgain(s.enqueue(message("email", marker+"@exmaple.com", nil)), ""), mailbox)
		s.deliver()
		return []outbox.Filter{byMailbox}
	},
	"sent again to a new address": func(s *shop) []outbox.Filter {
		s.sendAgain(s.enqueue(message("email", mailbox, nil)), marker+"@example.org")
		s.deliver()
		return []outbox.Filter{byMailbox}
	},
	"sent again, by the ID of the original": func(s *shop) []outbox.Filter {
		id := s.enqueue(message("email", mailbox, nil))
		s.sendAgain(s.sendAgain(id, ""), "")
		s.deliver()
		return byID(id)
	},
	"sent again, by the ID of the copy": func(s *shop) []outbox.Filter {
		id := s.sendAgain(s.enqueue(message("email", mailbox, nil)), "")
		s.deliver()
		return byID(id)
	},
	"routed to two of her addresses": func(s *shop) []outbox.Filter {
		s.enqueue(message("email", mailbox, func(m *outbox.Message) { m.Type = "notice" }))
		require.Equal(s, 2, s.deliver().Sent)
		return []outbox.Filter{byMailbox, byPhone}
	},
	"routed, replaced and retried in a batch, by ordering key": func(s *shop) []outbox.Filter {
		latest := event(func(m *outbox.Message) { m.OrderingKey, m.Replace = "customer:77", true })
		s.enqueue(latest)
		s.sendAgain(s.enqueue(latest), "")
		s.failure = fmt.Errorf("cannot reach %s", marker)
		s.enqueue(latest)
		s.deliver()
		return []outbox.Filter{byCustomer}
	},
	"routed, by message ID": func(s *shop) []outbox.Filter {
		s.sendAgain(s.enqueue(event(func(m *outbox.Message) { m.MessageID = eventID })), "")
		s.deliver()
		return []outbox.Filter{{MessageID: eventID}}
	},
	"routed and revised, by message ID": func(s *shop) []outbox.Filter {
		id := s.enqueue(event(func(m *outbox.Message) { m.MessageID = eventID }))
		s.transaction(func(tx *gorm.DB) (bool, error) {
			return outbox.Revise(tx, id, outbox.Revision{Recipient: new("https://new.invalid")})
		})
		s.deliver()
		return []outbox.Filter{{MessageID: eventID}}
	},
	"routed, by the ID of one copy": func(s *shop) []outbox.Filter {
		id := s.enqueue(event(func(m *outbox.Message) { m.IdempotencyKey = "order:1" }))
		s.sendAgain(id+1, "")
		s.deliver()
		return byID(id)
	},
	"cancelled and enqueued again, by key": func(s *shop) []outbox.Filter {
		f := outbox.Filter{IdempotencyKey: "order:1"}
		m := event(func(m *outbox.Message) { m.IdempotencyKey = f.IdempotencyKey })
		s.enqueue(m)
		_, err := outbox.CancelAll(s.db, outbox.CancelOptions{Filter: outbox.Filter{Type: "event", Many: true}})
		require.NoError(s, err)
		s.enqueue(m)
		s.deliver()
		return []outbox.Filter{f}
	},
}

// bystanders are other people's messages, which resemble hers.
var bystanders = []outbox.Message{
	{Topic: "archive", TenantID: "acme", Recipient: "big.quokka@example.com", Payload: 1},
	{Topic: "archive", TenantID: "acme", Recipient: "quokka@example.com.au", Payload: 1},
	{Topic: "archive", TenantID: "acme", Recipient: `"quokka@example.com" <bob@example.com>`},
	{Topic: "archive", TenantID: "acme", Recipient: "bob@example.com, Ana <quokka@example.com>"},
	{Topic: "archive", TenantID: "acme", Recipient: "Quokka, Bob <big.quokka@example.com>"},
	{Topic: "archive", TenantID: "acme", Recipient: phone + "0", OrderingKey: "customer:770"},
	{Topic: "archive", TenantID: "acme", IdempotencyKey: "order:10", Payload: 1},
}

// TestErasureLeavesNoMarker erases a person after each history, and searches every column of every
// table for her. An erasure may report success only if nothing is left, and must get there when the
// operator does what it says.
func TestErasureLeavesNoMarker(t *testing.T) {
	rig.Long(t, "a build of the command")
	for engine, open := range engines {
		t.Run(engine, func(t *testing.T) {
			t.Parallel()
			dialector, dsn := open(t)
			db := rig.OpenGorm(t, dialector, gorm.Config{})
			require.NoError(t, db.Use(plugin))
			rig.Enqueue(t, db, bystanders...)
			rig.Exec(t, db, "UPDATE outbox SET "+sent)
			untouched := dump(t, db, "outbox")
			tools := []string{"Redact"}
			if engine == "postgres" { // the commands run the same queries
				tools = append(tools, "redact", "purge")
			}
			for name, history := range histories {
				for _, tool := range tools {
					t.Run(name+"/"+tool, func(t *testing.T) {
						s := &shop{T: t, db: db, dsn: dsn}
						rig.Exec(t, db, "DELETE FROM outbox WHERE topic <> 'archive'")
						s.erase(tool, history(s), untouched)
					})
				}
			}
		})
	}
}

// erase erases the person with the function Redact, or with the command redact or purge.
func (s *shop) erase(tool string, filters []outbox.Filter, untouched []string) {
	require.NotEmpty(s, s.traces(untouched))
	for _, f := range filters {
		switch args := flags(f); {
		case tool == "Redact" || args == nil:
			s.callRedact(f)
		case f.OrderingKey != "": // purge has no such flag
			s.runCommand("redact", args)
		default:
			s.runCommand(tool, args)
		}
	}
	require.Empty(s, s.traces(untouched))
	require.Subset(s, dump(s.T, s.db, "outbox"), untouched)
}

// flags returns the flags for f, or nil if the commands have none.
func flags(f outbox.Filter) []string {
	switch {
	case f.IDs != nil:
		return []string{"--id", fmt.Sprint(f.IDs[0])}
	case f.MessageID != "":
		return []string{"--message-id", f.MessageID}
	case f.OrderingKey != "":
		return []string{"--ordering-key", f.OrderingKey}
	case f.Recipient != "":
		return []string{"--recipient", f.Recipient}
	}
	return nil
}

// callRedact redacts by f. If copies remain, it redacts by the key of the message.
func (s *shop) callRedact(f outbox.Filter) {
	_, err := outbox.Redact(s.db, outbox.CancelOptions{Filter: f})
	require.NoError(s, err)
	left, err := outbox.Remaining(s.db, f)
	require.NoError(s, err)
	if left.Total() > 0 {
		f.Many = true
		records, err := outbox.List(s.db, outbox.ListOptions{Filter: f})
		require.NoError(s, err)
		require.Empty(s, f.IdempotencyKey, "%+v remain", left)
		key, _, _ := strings.Cut(*records[0].IdempotencyKey, "#")
		s.callRedact(outbox.Filter{IdempotencyKey: key})
	}
}

// runCommand runs redact or purge, and again for the copies that it lists.
func (s *shop) runCommand(tool string, args []string) {
	p := command(s.T, s.dsn, append([]string{tool, "--json"}, args...)...)
	code := p.run(s.T)
	require.Contains(s, []int{0, 4}, code, p.stderr.String())
	var result struct {
		Complete bool
		Copies   []int64
	}
	require.NoError(s, json.Unmarshal(p.stdout.Bytes(), &result))
	require.Equal(s, code == 0, result.Complete)
	if code == 4 {
		advice := regexp.MustCompile(`--id [\d,]+`).FindString(p.stderr.String())
		require.NotEmpty(s, advice, p.stderr.String())
		require.Len(s, result.Copies, strings.Count(advice, ",")+1)
		again := command(s.T, s.dsn, append([]string{tool}, strings.Fields(advice)...)...)
		require.Zero(s, again.run(s.T), again.stderr.String())
	}
}

// traces returns the rows of all tables that contain a marker, except those of the bystanders.
func (s *shop) traces(untouched []string) (found []string) {
	tables, err := s.db.Migrator().GetTables()
	require.NoError(s, err)
	require.Contains(s, tables, "outbox_operations")
	for _, table := range tables {
		for _, row := range dump(s.T, s.db, table) {
			if markers.MatchString(row) && !slices.Contains(untouched, row) {
				found = append(found, table+": "+row)
			}
		}
	}
	return found
}

var markers = regexp.MustCompile(`(?i)` + marker + `|` + phone[1:])

// dump returns each row of a table as text, with all of its columns.
func dump(t *testing.T, db *gorm.DB, table string) (all []string) {
	rows, err := db.Table(table).Rows()
	require.NoError(t, err)
	defer rows.Close()
	columns, err := rows.Columns()
	require.NoError(t, err)
	for rows.Next() {
		values := make([]any, len(columns))
		for i := range values {
			values[i] = new(sql.NullString)
		}
		require.NoError(t, rows.Scan(values...))
		var row strings.Builder
		for i, value := range values {
			if text := value.(*sql.NullString); text.Valid {
				fmt.Fprintf(&row, "%s=%s ", columns[i], text.String)
			}
		}
		all = append(all, row.String())
	}
	require.NoError(t, rows.Err())
	return all
}
