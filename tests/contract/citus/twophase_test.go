//go:build citus

package citus

import (
	"database/sql"
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/stdlib"
	"github.com/stretchr/testify/require"
	"gorm.io/driver/postgres"
	"gorm.io/gorm"
)

// shop is an application with a plain outbox, whose role has only the usual grants.
type shop struct {
	owner, app *gorm.DB
	remote     int // a key of the table distributed whose shard is on a worker node

	mu       sync.Mutex
	commands []string // what the coordinator has sent to worker nodes for app
}

// openShop creates the outbox as a role that is no superuser, before any table is distributed.
func (c cluster) openShop(t *testing.T) *shop {
	schema := c.createPlainSchema(t)
	for _, role := range []string{schema + "_owner", schema + "_app"} {
		rig.Exec(t, c.admin, "CREATE ROLE "+role+" LOGIN")
		t.Cleanup(func() {
			rig.Exec(t, c.admin, "DROP OWNED BY "+role+" CASCADE")
			rig.Exec(t, c.admin, "DROP ROLE "+role)
		})
		rig.Exec(t, c.admin, "GRANT "+role+" TO CURRENT_USER")
	}
	rig.Exec(t, c.admin, fmt.Sprintf("GRANT ALL ON SCHEMA %[1]s TO %[1]s_owner", schema))
	rig.Exec(t, c.admin, fmt.Sprintf("GRANT USAGE ON SCHEMA %[1]s TO %[1]s_app", schema))
	s := &shop{owner: rig.OpenGorm(t, c.open(settings{"search_path": schema, "role": schema + "_owner"}), gorm.Config{})}
	require.NoError(t, s.owner.Use(outbox.Plugin{}))
	for _, statement := range []string{
		"CREATE TABLE plain (k int)", "CREATE TABLE distributed (k int)", "CREATE TABLE reference (k int)",
		"SELECT create_distributed_table('distributed', 'k', colocate_with => 'none')",
		"SELECT create_reference_table('reference')",
		"GRANT ALL ON plain, distributed, reference, outbox, outbox_processed TO " + schema + "_app",
	} {
		rig.Exec(t, s.owner, statement)
	}
	s.remote = rig.Scalar[int](t, s.owner, `SELECT min(k) FROM generate_series(1, 100) AS k JOIN pg_dist_placement
		ON shardid = get_shard_id_for_distribution_column('distributed', k) AND groupid <> 0`)

	config := c.config.Copy()
	config.RuntimeParams["search_path"], config.RuntimeParams["role"] = schema, schema+"_app"
	config.RuntimeParams["citus.log_remote_commands"] = "on"
	config.OnNotice = func(_ *pgconn.PgConn, n *pgconn.Notice) {
		s.mu.Lock()
		defer s.mu.Unlock()
		if strings.HasPrefix(n.Message, "issuing ") {
			s.commands = append(s.commands, n.Message)
		}
	}
	s.app = rig.OpenGorm(t, postgres.New(postgres.Config{Conn: stdlib.OpenDB(*config)}), gorm.Config{})
	require.NoError(t, s.app.Use(outbox.Plugin{SkipMigrate: true}))
	return s
}

// commit runs a call of the outbox beside an insert, and returns the commands to worker nodes.
func (s *shop) commit(t *testing.T, table string, call func(tx *gorm.DB) error) string {
	s.mu.Lock()
	s.commands = nil
	s.mu.Unlock()
	require.NoError(t, s.app.Transaction(func(tx *gorm.DB) error {
		rig.Exec(t, tx, "INSERT INTO "+table+" VALUES (?)", s.remote)
		return call(tx)
	}))
	s.mu.Lock()
	defer s.mu.Unlock()
	return strings.Join(s.commands, "\n")
}

func enqueue(tx *gorm.DB) error {
	_, err := outbox.Enqueue(tx, rig.Mail("x"))
	return err
}

func TestAPlainOutboxCommitsInTwoPhases(t *testing.T) {
	s := connect(t).openShop(t)
	require.NotContains(t, s.commit(t, "distributed", func(*gorm.DB) error { return nil }),
		"PREPARE TRANSACTION", "without the outbox")
	var id int64
	for name, call := range map[string]func(tx *gorm.DB) error{
		"Enqueue": enqueue,
		"ConsumeOnce": func(tx *gorm.DB) error {
			_, err := outbox.ConsumeOnce(tx, "billing", fmt.Sprint(id), func(*gorm.DB) error { return nil })
			return err
		},
		"Cancel": func(tx *gorm.DB) error {
			_, err := outbox.Cancel(tx, outbox.Filter{IDs: []int64{id}})
			return err
		},
		"Revise": func(tx *gorm.DB) error {
			_, err := outbox.Revise(tx, id, outbox.Revision{Payload: "new"})
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			commit := func(table string) string {
				id = rig.Enqueue(t, s.app, rig.Mail("x"))[0].ID
				return s.commit(t, table, call)
			}
			require.Contains(t, commit("distributed"), "PREPARE TRANSACTION")
			require.Contains(t, commit("reference"), "PREPARE TRANSACTION")
			require.Empty(t, commit("plain"), "no worker node is reached")
		})
	}
}

// Each transaction reads what the other writes, so the coordinator refuses the second COMMIT. Without
// two phases, the worker node has committed by then.
func TestAFailedCommitKeepsNoOrderWithoutItsMessage(t *testing.T) {
	s := connect(t).openShop(t)
	serializable := &sql.TxOptions{Isolation: sql.LevelSerializable}
	first, second := rig.Begin(t, s.app, serializable), rig.Begin(t, s.app, serializable)
	rig.Count(t, first, "plain")
	rig.Count(t, second, "plain")
	rig.Exec(t, first, "INSERT INTO plain VALUES (1)")
	rig.Exec(t, second, "INSERT INTO plain VALUES (2)")
	rig.Exec(t, second, "INSERT INTO distributed VALUES (?)", s.remote)
	require.NoError(t, enqueue(second))
	require.NoError(t, first.Commit().Error)
	require.Equal(t, "40001", rig.SQLState(second.Commit().Error))
	require.Zero(t, rig.Count(t, s.app, "outbox"))
	require.Zero(t, rig.Count(t, s.app, "distributed"))
}

// removeTrigger has the statements of docs/distributed.md.
func removeTrigger(t *testing.T, db *gorm.DB) {
	rig.Exec(t, db, "DROP FUNCTION outbox_citus CASCADE")
	rig.Exec(t, db, "DROP TABLE outbox_citus")
}

func TestAMigrationCoversRunningProcesses(t *testing.T) {
	s := connect(t).openShop(t)
	removeTrigger(t, s.owner)
	require.NotContains(t, s.commit(t, "distributed", enqueue), "PREPARE TRANSACTION")
	stored := rig.Records(t, s.app)
	_, err := outbox.NewProcessor(s.app, outbox.ProcessorConfig{Transports: rig.Only(rig.Accept)})
	require.ErrorContains(t, err, "outbox migrate")

	require.NoError(t, outbox.Migrate(s.owner))
	require.Equal(t, stored, rig.Records(t, s.app))
	require.Contains(t, s.commit(t, "distributed", enqueue), "PREPARE TRANSACTION")
	require.Equal(t, stored[0].ID+1, rig.Records(t, s.app)[1].ID)
	require.Empty(t, warnings(t, s.app))
}

func TestOneMigrationInstallsTheOutbox(t *testing.T) {
	c := connect(t)
	for how, migrate := range map[string]func(db *gorm.DB){
		"by plan": func(db *gorm.DB) {
			steps, err := outbox.Plugin{}.MigrationPlan(db)
			require.NoError(t, err)
			for statement := range strings.SplitSeq(strings.Join(steps, ""), ";") {
				rig.Exec(t, db, statement)
			}
		},
		"in a transaction": func(db *gorm.DB) { require.NoError(t, db.Transaction(outbox.Plugin{}.Migrate)) },
	} {
		for _, schema := range []string{c.createPlainSchema(t), c.createSchema(t)} {
			db := rig.OpenGorm(t, c.open(settings{"search_path": schema}), gorm.Config{})
			migrate(db)
			require.NoError(t, db.Use(outbox.Plugin{SkipMigrate: true}))
			require.Empty(t, plan(t, db), how)
			require.Empty(t, warnings(t, db), how)
		}
	}
}

func TestASchemaIsDistributedAfterItsTriggerIsDropped(t *testing.T) {
	c := connect(t)
	schema := c.createPlainSchema(t)
	db := rig.OpenGorm(t, c.open(settings{"search_path": schema}), gorm.Config{})
	require.NoError(t, db.Use(outbox.Plugin{}))
	rig.Enqueue(t, db, rig.Mail("x"))
	distribute := fmt.Sprintf("SELECT citus_schema_distribute('%s')", schema)
	require.ErrorContains(t, db.Exec(distribute).Error, "trigger")
	require.NoError(t, db.Transaction(func(tx *gorm.DB) error {
		removeTrigger(t, tx)
		return tx.Exec(distribute).Error
	}))
	require.Empty(t, plan(t, db))
	require.Equal(t, 1, rig.Drain(t, db, &rig.Mailbox{}).Sent)
}

func TestAnOutboxThatIsDistributedByAColumnIsRefused(t *testing.T) {
	c := connect(t)
	db := rig.OpenGorm(t, c.open(settings{"search_path": c.createPlainSchema(t)}), gorm.Config{})
	require.NoError(t, outbox.Plugin{}.Migrate(db))
	removeTrigger(t, db)
	rig.Exec(t, db, "DROP INDEX outbox_key")
	rig.Exec(t, db, "SELECT create_distributed_table('outbox', 'id')")
	require.ErrorContains(t, db.Use(outbox.Plugin{}), "distributed by a column")
}
