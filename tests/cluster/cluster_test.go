//go:build cluster

// Package cluster tests the outbox on two nodes that both take writes. scripts/servers.sh runs it: a
// cluster takes long to start, and not every system has its packages.
package cluster

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"
	"testing"
	"time"

	driver "github.com/go-sql-driver/mysql"
	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/internal/testnet"
	"github.com/gorm-outbox/outbox/tests/internal/mysqltest"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/gorm-outbox/outbox/tests/internal/server"
	"github.com/stretchr/testify/require"
	"gorm.io/driver/mysql"
	"gorm.io/gorm"
)

// Applications enqueue on both nodes, and two workers deliver on one, as docs/mysql.md advises.
// The nodes refuse transactions that conflict, and no message may be lost or sent twice.
func TestCluster(t *testing.T) {
	start := map[string]func(t *testing.T) []*mysqltest.Server{
		"galera": startGalera, "group-replication": startGroup,
	}[os.Getenv("OUTBOX_CLUSTER")]
	require.NotNil(t, start, "set OUTBOX_CLUSTER to galera or group-replication")
	nodes := start(t)
	require.Len(t, nodes, 2)
	setup, err := sql.Open("mysql", nodes[0].DSN(""))
	require.NoError(t, err)
	defer setup.Close()
	_, err = setup.Exec("CREATE DATABASE app CHARACTER SET utf8mb4")
	require.NoError(t, err)

	dbs := make([]*gorm.DB, len(nodes))
	for i, node := range nodes {
		dbs[i] = rig.OpenGorm(t, mysql.Open(node.DSN("app")), gorm.Config{})
		rig.Await(t, "the node has the database", func() bool {
			return dbs[i].Exec("SELECT 1").Error == nil
		})
	}
	require.NoError(t, dbs[0].Use(outbox.Plugin{}))
	rig.Await(t, "the other node has the tables", func() bool {
		return dbs[1].Migrator().HasTable("outbox_lanes")
	})
	require.NoError(t, dbs[1].Use(outbox.Plugin{SkipMigrate: true}))

	mail := &rig.Mailbox{}
	stop := work(t, []*gorm.DB{dbs[0], dbs[0]}, mail)
	committed := enqueue(t, dbs, 300)
	rig.Await(t, "all are sent", func() bool {
		return rig.Scalar[int](t, dbs[0], "SELECT count(*) FROM outbox WHERE status = 'sent'") == committed
	})
	stop()
	require.Equal(t, committed, len(mail.Deliveries()), "each message is sent once")
	t.Run("the IDs of a batch", func(t *testing.T) { createTeams(t, nodes[1]) })
	t.Run("the index of ordered claims", func(t *testing.T) { buildOrderedIndex(t, dbs[0]) })
}

type team struct {
	ID      int64
	Name    string
	Members []member
}

type member struct {
	ID, TeamID int64
	Name       string
}

func (r *team) OutboxMessages(context.Context, outbox.Change) ([]outbox.Message, error) {
	return []outbox.Message{{Topic: "teams", Type: fmt.Sprint(r.Name, " ", r.ID)}}, nil
}

func (r *member) OutboxMessages(context.Context, outbox.Change) ([]outbox.Message, error) {
	return []outbox.Message{{Topic: "teams", Type: fmt.Sprint(r.Name, " ", r.ID, " ", r.TeamID)}}, nil
}

// createTeams creates batches on a node that skips the IDs of the other. Unless its dialector is
// told not to, GORM lets MariaDB return the IDs.
func createTeams(t *testing.T, node *mysqltest.Server) {
	for _, noReturning := range []bool{false, true} {
		config := mysql.Config{DSN: node.DSN("app"), DisableWithReturning: noReturning}
		db := rig.OpenGorm(t, mysql.New(config), gorm.Config{})
		require.NoError(t, db.Use(outbox.Plugin{SkipMigrate: true}))
		require.NoError(t, db.AutoMigrate(&team{}, &member{}))
		if os.Getenv("OUTBOX_CLUSTER") == "galera" {
			require.Equal(t, 2, rig.Scalar[int](t, db, "SELECT @@auto_increment_increment"))
		}
		members := []member{{Name: "ana"}, {Name: "ben"}, {Name: "eva"}}
		require.NoError(t, db.Create([]team{{Name: "red"}, {Name: "green"}, {Name: "blue", Members: members}}).Error)

		var stored, declared []string
		require.NoError(t, db.Raw(`SELECT concat(name, ' ', id) FROM teams
			UNION ALL SELECT concat(name, ' ', id, ' ', team_id) FROM members`).Scan(&stored).Error)
		require.NoError(t, db.Table("outbox").Where("topic = 'teams'").Pluck("type", &declared).Error)
		require.ElementsMatch(t, stored, declared)
	}
}

// buildOrderedIndex migrates a large table that lacks the index. On Galera, its build would stop
// the writes of all nodes.
func buildOrderedIndex(t *testing.T, db *gorm.DB) {
	const drop = "DROP INDEX outbox_ordered ON outbox"
	rig.Exec(t, db, drop)
	require.NoError(t, outbox.Migrate(db), "the table is small")
	rig.Enqueue(t, db, slices.Repeat([]outbox.Message{rig.Mail("backlog")}, 10_000)...)
	rig.Exec(t, db, drop)
	err := outbox.Migrate(db)
	if os.Getenv("OUTBOX_CLUSTER") == "galera" {
		require.ErrorContains(t, err, "ADD INDEX `outbox_ordered`")
	} else {
		require.NoError(t, err)
	}
}

// work runs a processor on each handle.
func work(t *testing.T, dbs []*gorm.DB, mail *rig.Mailbox) (stop func()) {
	t.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	var workers sync.WaitGroup
	for _, db := range dbs {
		p, err := outbox.NewProcessor(db, outbox.ProcessorConfig{
			Transports:   map[string]outbox.Transport{"email": mail},
			PollInterval: 20 * time.Millisecond, Lease: 30 * time.Second,
		})
		require.NoError(t, err)
		workers.Go(func() {
			if err := p.Run(ctx); err != nil {
				t.Errorf("run: %v", err)
			}
			t.Logf("%+v", p.Totals())
		})
	}
	return func() {
		cancel()
		workers.Wait()
	}
}

// enqueue commits messages on each node, and runs a transaction again that the nodes refuse.
func enqueue(t *testing.T, dbs []*gorm.DB, each int) (committed int) {
	t.Helper()
	var apps sync.WaitGroup
	for node, db := range dbs {
		apps.Go(func() {
			for n := 0; n < each; {
				m := rig.Keyed("x", "t", fmt.Sprint(node, "-", n))
				if n%2 == 0 {
					m.OrderingKey = fmt.Sprint(n % 20)
				}
				err := db.Transaction(func(tx *gorm.DB) error {
					_, err := outbox.Enqueue(tx, m)
					return err
				})
				if err == nil {
					n++
				} else if !conflict(err) {
					t.Errorf("enqueue: %v", err)
					return
				}
			}
		})
	}
	apps.Wait()
	return len(dbs) * each
}

// conflict reports whether the nodes have refused a transaction that another one was faster than.
func conflict(err error) bool {
	var failure *driver.MySQLError
	return errors.As(err, &failure) &&
		(failure.Number == 1213 || failure.Number == 3101 || failure.Number == 1180)
}

// address is a free address for the traffic between the nodes.
func address(t *testing.T) string {
	t.Helper()
	port, err := testnet.FreePort()
	require.NoError(t, err)
	return fmt.Sprintf("%s:%d", server.Loopback, port)
}

func startNode(t *testing.T, product mysqltest.Product, settings ...string) *mysqltest.Server {
	t.Helper()
	node, err := mysqltest.Start(product, false, settings...)
	require.NoError(t, err)
	t.Cleanup(node.Stop)
	return node
}

func startGalera(t *testing.T) (nodes []*mysqltest.Server) {
	first := address(t)
	for i, join := range []string{"gcomm://", "gcomm://" + first} {
		listen := first
		if i > 0 {
			listen = address(t)
		}
		settings := []string{
			"--wsrep-on=ON", "--wsrep-provider=/usr/lib/galera/libgalera_smm.so", "--binlog-format=ROW",
			"--wsrep-cluster-address=" + join, "--wsrep-node-address=" + server.Loopback,
			"--wsrep-sst-receive-address=" + address(t),
			"--wsrep-provider-options=gmcast.listen_addr=tcp://" + listen + ";ist.recv_addr=" + address(t),
		}
		nodes = append(nodes, startNode(t, mysqltest.MariaDB, settings...))
	}
	return nodes
}

func startGroup(t *testing.T) (nodes []*mysqltest.Server) {
	addresses := []string{address(t), address(t)}
	for i, local := range addresses {
		node := startNode(t, mysqltest.MySQL,
			"--plugin-load-add=group_replication.so", "--log-bin", "--gtid-mode=ON", "--enforce-gtid-consistency=ON",
			fmt.Sprint("--server-id=", i+1), "--report-host="+server.Loopback, "--performance-schema=ON",
			"--loose-group-replication-group-name=01a2a69a-5684-73ed-aee5-df1f33ddc340",
			"--loose-group-replication-start-on-boot=OFF",
			"--loose-group-replication-local-address="+local,
			"--loose-group-replication-group-seeds="+addresses[0]+","+addresses[1],
			"--loose-group-replication-single-primary-mode=OFF",
			"--loose-group-replication-recovery-get-public-key=ON",
			"--loose-group-replication-enforce-update-everywhere-checks=ON")
		db, err := sql.Open("mysql", node.DSN(""))
		require.NoError(t, err)
		defer db.Close()
		boot := "OFF"
		if i == 0 {
			boot = "ON"
		}
		for _, statement := range []string{
			"SET GLOBAL group_replication_bootstrap_group = " + boot,
			"START GROUP_REPLICATION USER = 'root'",
			"SET GLOBAL group_replication_bootstrap_group = OFF",
		} {
			_, err := db.Exec(statement)
			require.NoError(t, err, statement)
		}
		rig.Await(t, "the node is online", func() bool {
			var online int
			err := db.QueryRow("SELECT count(*) FROM performance_schema.replication_group_members " +
				"WHERE member_state = 'ONLINE'").Scan(&online)
			return err == nil && online == i+1
		})
		nodes = append(nodes, node)
	}
	return nodes
}
