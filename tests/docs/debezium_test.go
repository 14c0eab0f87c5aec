package docs

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"regexp"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/tests/internal/pgtest"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/driver/postgres"
	"gorm.io/gorm"
)

var (
	publication = regexp.MustCompile(`CREATE PUBLICATION (\w+) .*;`)
	// routedColumn matches the settings of the router that name a column.
	routedColumn = regexp.MustCompile(`(?:route\.by\.field|table\.field\.event\.\w+)=(\w+)|(\w+):header:`)
)

// TestDebeziumPublication reads the guide's publication as Debezium would, but without Debezium.
func TestDebeziumPublication(t *testing.T) {
	cluster, err := pgtest.Start(pgtest.Options{Settings: map[string]string{"wal_level": "logical"}})
	require.NoError(t, err)
	t.Cleanup(cluster.Stop)
	db := rig.OpenGorm(t, postgres.Open(cluster.DSN("postgres")), gorm.Config{})
	require.NoError(t, db.Use(outbox.Plugin{DeleteSent: true}))
	guide := read(t, "../../docs/debezium.md")
	create := publication.FindStringSubmatch(guide)
	require.Contains(t, guide, "publication.name="+create[1]+"\n")
	rig.Exec(t, db, create[0])
	rig.Exec(t, db, "SELECT pg_create_logical_replication_slot('debezium', 'pgoutput')")

	placed := outbox.Message{
		Topic: "orders", Type: "placed", TenantID: "acme", OrderingKey: "order:7", IdempotencyKey: "7",
		Payload: map[string]int{"order": 7},
	}
	receipts := rig.Enqueue(t, db, placed, outbox.Message{Topic: "orders", Type: "later", Delay: time.Hour})
	rig.Enqueue(t, db, placed) // a repeat
	rolledBack := errors.New("rolled back")
	require.Equal(t, rolledBack, db.Transaction(func(tx *gorm.DB) error {
		_, err := outbox.Enqueue(tx, outbox.Message{Topic: "orders"})
		require.NoError(t, err)
		return rolledBack
	}))
	require.NoError(t, db.Transaction(func(tx *gorm.DB) error {
		_, err := outbox.Cancel(tx, outbox.Filter{IDs: []int64{receipts[1].ID}})
		return err
	}))

	accept := outbox.TransportFunc(func(context.Context, outbox.Delivery) (string, error) {
		return "", nil
	})
	processor, err := outbox.NewProcessor(db, outbox.ProcessorConfig{
		Transports: map[string]outbox.Transport{"orders": accept},
	})
	require.NoError(t, err)
	require.Equal(t, 1, processor.ProcessAll(t.Context()).Sent)
	require.EqualValues(t, 1, rig.Count(t, db, "outbox"), "only the cancelled record is left")

	rows := published(t, db, create[1])
	require.Len(t, rows, 2)
	routed := map[string]string{}
	for _, match := range routedColumn.FindAllStringSubmatch(guide, -1) {
		routed[match[1]+match[2]] = rows[0][match[1]+match[2]]
	}
	require.Equal(t, map[string]string{
		"topic": "orders", "message_id": receipts[0].MessageID, "ordering_key": "order:7",
		"payload": `{"order": 7}`, "type": "placed", "tenant_id": "acme",
	}, routed)
	require.Equal(t, "later", rows[1]["type"], "neither its delay nor Cancel keeps it back")
}

// published returns the inserted rows in the slot, without their NULLs. It fails on other changes.
// The format is version 1 of PostgreSQL's logical replication protocol.
func published(t *testing.T, db *gorm.DB, publication string) (rows []map[string]string) {
	var changes []struct{ Data []byte }
	rig.Exec(t, db, "CHECKPOINT") // a slot reads only what has been flushed
	require.NoError(t, db.Raw(`SELECT data FROM pg_logical_slot_get_binary_changes('debezium', NULL, NULL,
		'proto_version', '1', 'publication_names', ?)`, publication).Scan(&changes).Error)
	var columns []string
	for _, change := range changes {
		in := bytes.NewBuffer(change.Data[1:])
		name := func(skip int) string {
			in.Next(skip)
			text, err := in.ReadString(0)
			require.NoError(t, err)
			return text[:len(text)-1]
		}
		switch kind := change.Data[0]; kind {
		case 'R': // the table's ID, schema, name, replica identity and columns
			require.Equal(t, "public.outbox", name(4)+"."+name(0))
			columns = make([]string, binary.BigEndian.Uint16(in.Next(3)[1:]))
			for i := range columns {
				columns[i] = name(1)
				in.Next(8) // its type
			}
		case 'I': // the table's ID, a letter, the number of values and the values
			in.Next(7)
			row := map[string]string{}
			for _, column := range columns {
				if in.Next(1)[0] == 't' {
					row[column] = string(in.Next(int(binary.BigEndian.Uint32(in.Next(4)))))
				}
			}
			rows = append(rows, row)
		default:
			require.Contains(t, "BC", string(kind), "only the begin and the commit of a transaction")
		}
	}
	return rows
}
