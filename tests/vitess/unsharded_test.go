//go:build vitess

package vitess

import (
	"context"
	"log"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/driver/mysql"
	"gorm.io/gorm"
	"gorm.io/gorm/clause"
)

// emptied drops all tables of a keyspace with one shard, and returns its DSN.
func emptied(t testing.TB, keyspace string) string {
	t.Helper()
	dsn := "root@tcp(" + os.Getenv("OUTBOX_VITESS") + ")/" + keyspace + "?charset=utf8mb4&parseTime=true"
	db := rig.OpenGorm(t, mysql.Open(dsn), gorm.Config{})
	var tables []string
	require.NoError(t, db.Raw("SHOW TABLES").Scan(&tables).Error)
	if len(tables) > 0 { // together, because of foreign keys
		rig.Exec(t, db, "DROP TABLE `"+strings.Join(tables, "`, `")+"`")
	}
	return dsn
}

// assigning lists the checks of the contract whose statements need the assignments that Vitess
// refuses. TestUpsertsOfDeclaredModelsNameTheWayOut covers the error.
var assigning = []string{
	"declared/saves", "declared/associations", "declared/conflicts", "declared/upserts",
	"declared/conflicts_of_a_unique_key", "declared/conflicts_of_a_key_in_another_form",
	"declared/conflicts_with_another_transaction",
}

func TestContractOnAnUnshardedKeyspace(t *testing.T) {
	rig.Contract(t, func(t testing.TB) gorm.Dialector {
		if _, check, _ := strings.Cut(t.Name(), "/"); slices.Contains(assigning, check) {
			t.Skip("Vitess does not support upserts of models that declare messages")
		}
		return mysql.Open(emptied(t, "plain"))
	}, gorm.Config{})
}

type order struct {
	ID    int64
	Email string
}

func TestTheQuickStartDeliversOnAnUnshardedKeyspace(t *testing.T) {
	for _, c := range []struct{ database, options string }{
		{"plain", ""}, {"plain", "&interpolateParams=true"}, {"plain@primary", ""},
	} {
		t.Run(c.database+c.options, func(t *testing.T) {
			emptied(t, "plain")
			db := open(t, c.database, c.options)
			require.NoError(t, db.Use(outbox.Plugin{}))
			require.NoError(t, db.AutoMigrate(&order{}))
			require.NoError(t, db.Transaction(func(tx *gorm.DB) error {
				require.NoError(t, tx.Create(&order{Email: "ada@example.com"}).Error)
				_, err := outbox.Enqueue(tx, rig.Mail("order_confirmation"))
				return err
			}))
			require.Equal(t, 1, rig.Drain(t, db, &rig.Mailbox{}).Sent)
		})
	}
}

func TestOneShardWithASequenceIsTreatedAsSharded(t *testing.T) {
	emptied(t, "sequenced")
	for _, table := range []string{"missing", "existing"} {
		gate := open(t, "sequenced", "&interpolateParams=true")
		require.NoError(t, gate.Use(outbox.Plugin{}), table)
		rig.Enqueue(t, gate, rig.Mail("x"))
		_, err := outbox.NewProcessor(gate, outbox.ProcessorConfig{Transports: rig.Only(rig.Accept)})
		require.ErrorContains(t, err, "all shards", table)
	}
	shard := open(t, "sequenced:0", "&interpolateParams=true")
	require.NoError(t, shard.Use(outbox.Plugin{SkipMigrate: true}))
	require.Equal(t, 2, rig.Drain(t, shard, &rig.Mailbox{}).Sent)
	require.ErrorContains(t, shard.Exec("INSERT INTO outbox (id) VALUES (NULL)").Error, "1048",
		"the table has no AUTO_INCREMENT")
}

// A transaction of the application would cross shards if it ran the statements for MySQL.
func TestAnUnshardedOutboxOfAShardedApplicationIsTreatedAsSharded(t *testing.T) {
	emptied(t, "plain")
	require.NoError(t, open(t, "plain", "").Use(outbox.Plugin{}))
	for _, database := range []string{"shop", "@primary"} {
		gate := open(t, database, "&interpolateParams=true")
		require.NoError(t, gate.Use(outbox.Plugin{Table: "plain.outbox", SkipMigrate: true}))
		_, err := outbox.NewProcessor(gate, outbox.ProcessorConfig{Transports: rig.Only(rig.Accept)})
		require.ErrorContains(t, err, "all shards", database)
	}
}

func TestATableWithoutIDsNamesItsRepair(t *testing.T) {
	emptied(t, "plain")
	require.NoError(t, open(t, "plain", "").Use(outbox.Plugin{}))
	db := open(t, "plain", "")
	rig.Exec(t, db, "ALTER TABLE outbox MODIFY id bigint NOT NULL") // as release 0.7 created it
	const repair = "ALTER TABLE `outbox` MODIFY id bigint NOT NULL AUTO_INCREMENT"

	var logged strings.Builder
	defer log.SetOutput(log.Writer())
	log.SetOutput(&logged)
	require.NoError(t, db.Use(outbox.Plugin{}), "a process that only consumes can work")
	require.Equal(t, 1, strings.Count(logged.String(), repair))
	for _, ms := range [][]outbox.Message{
		{rig.Mail("x")}, {rig.Keyed("x", "", "1"), rig.Keyed("x", "", "2")},
	} {
		require.ErrorContains(t, db.Transaction(func(tx *gorm.DB) error {
			_, err := outbox.EnqueueAll(tx, ms)
			return err
		}), repair)
	}

	rig.Exec(t, db, repair)
	logged.Reset()
	require.NoError(t, outbox.Migrate(db))
	require.Empty(t, logged.String())
	rig.Enqueue(t, db, rig.Mail("x"))
	require.Equal(t, 1, rig.Drain(t, db, &rig.Mailbox{}).Sent)
}

type invoice struct {
	ID   int64
	Paid bool
}

func (*invoice) OutboxMessages(context.Context, outbox.Change) ([]outbox.Message, error) {
	return []outbox.Message{rig.Mail("invoice")}, nil
}

func TestUpsertsOfDeclaredModelsNameTheWayOut(t *testing.T) {
	emptied(t, "plain")
	db := open(t, "plain", "")
	require.NoError(t, db.Use(outbox.Plugin{}))
	require.NoError(t, db.AutoMigrate(&invoice{}))
	for name, write := range map[string]*gorm.DB{
		"OnConflict":    db.Clauses(clause.OnConflict{DoNothing: true}).Create(&invoice{ID: 1}),
		"a missing row": db.Save(&invoice{ID: 2}),
		"a slice":       db.Save([]invoice{{ID: 3}}),
		"a subquery":    db.Model(&invoice{}).Where("id IN (SELECT id FROM outbox)").Update("paid", true),
	} {
		require.ErrorContains(t, write.Error, "Vitess supports neither", name)
	}
	require.Zero(t, rig.Scalar[int](t, db, "SELECT count(*) FROM invoices"))

	require.NoError(t, db.Create(&invoice{ID: 1}).Error)
	require.NoError(t, db.Save(&invoice{ID: 1, Paid: true}).Error)
	require.Equal(t, 2, rig.Drain(t, db, &rig.Mailbox{}).Sent)
}
