package kafkatest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"strconv"

	"github.com/gorm-outbox/outbox/tests/internal/pgtest"
	"github.com/jackc/pgx/v5"
)

// StartPostgres starts a server with logical decoding. Give each connector its own, because the
// name of a slot is unique in a server, and its creation waits for all of the server's writers.
func StartPostgres(o pgtest.Options) (*pgtest.Cluster, error) {
	settings := map[string]string{"wal_level": "logical"}
	maps.Copy(settings, o.Settings)
	o.Settings = settings
	return pgtest.Start(o)
}

// Connector is a Debezium connector with the settings of docs/debezium.md.
type Connector struct {
	// Name is also the topic.prefix, which no two connectors may share.
	Name string
	// Settings take effect with [Connector.Apply].
	Settings map[string]string

	worker *Connect
	dsn    string
}

// PrepareDebezium creates the guide's publication, and returns a connector that the worker does not
// know yet.
func (w *Connect) PrepareDebezium(name, dsn string) (*Connector, error) {
	settings, err := GuideSettings("connector.class=")
	if err != nil {
		return nil, err
	}
	settings["topic.prefix"] = name
	c := &Connector{Name: name, Settings: settings, worker: w}
	if err := c.SetDatabase(dsn); err != nil {
		return nil, err
	}
	publication, err := GuideBlock("CREATE PUBLICATION")
	if err != nil {
		return nil, err
	}
	_, err = c.run(publication)
	return c, err
}

// SetDatabase changes the connection settings.
func (c *Connector) SetDatabase(dsn string) error {
	db, err := pgx.ParseConfig(dsn)
	if err != nil {
		return err
	}
	c.dsn = dsn
	maps.Copy(c.Settings, map[string]string{
		"database.hostname": db.Host, "database.port": strconv.Itoa(int(db.Port)),
		"database.user": db.User, "database.dbname": db.Database, "database.sslmode": "disable",
	})
	return nil
}

// run runs a statement, and returns the number of its rows.
func (c *Connector) run(statement string, args ...any) (int64, error) {
	ctx := context.Background()
	conn, err := pgx.Connect(ctx, c.dsn)
	if err != nil {
		return 0, err
	}
	defer conn.Close(ctx)
	result, err := conn.Exec(ctx, statement, args...)
	return result.RowsAffected(), err
}

// HeartbeatTopics returns the topics for the messages of the heartbeat query, and for Debezium's
// own heartbeats.
func (c *Connector) HeartbeatTopics() []Topic {
	return []Topic{{Name: c.Name + ".message"}, {Name: "__debezium-heartbeat." + c.Name}}
}

// Call is [Connect.Call] for a path below the connector's. It repeats the request until it
// succeeds, because a worker refuses requests while it rebalances.
func (c *Connector) Call(method, path string, body, result any) error {
	return c.worker.await(func() error {
		return c.worker.Call(method, "/connectors/"+c.Name+path, body, result)
	})
}

// Apply creates the connector, or changes its settings.
func (c *Connector) Apply() error { return c.Call(http.MethodPut, "/config", c.Settings, nil) }

// Delete removes the connector from the worker, and leaves its slot and its offsets.
func (c *Connector) Delete() error { return c.Call(http.MethodDelete, "", nil, nil) }

// AwaitStreaming waits until the connector's slot is being read. Unlike the guide's test message,
// it writes nothing to the log, and does not show that anything is published.
func (c *Connector) AwaitStreaming() error {
	return c.worker.await(func() error {
		rows, err := c.run(`SELECT FROM pg_replication_slots JOIN pg_stat_replication
			ON pid = active_pid WHERE slot_name = $1 AND state = 'streaming'`,
			cmp.Or(c.Settings["slot.name"], "debezium"))
		if err == nil && rows == 0 {
			return errors.New(c.Name + " is not streaming")
		}
		return err
	})
}

// Task is the status of a connector's only task.
type Task struct {
	State string // such as RUNNING or FAILED; empty if there is no task
	Trace string // why it has failed
}

// Task returns the status of the connector's task.
func (c *Connector) Task() (Task, error) {
	var status struct{ Tasks []Task }
	if err := c.Call(http.MethodGet, "/status", nil, &status); err != nil || len(status.Tasks) == 0 {
		return Task{}, err
	}
	return status.Tasks[0], nil
}

// AwaitTask waits until the connector's task is in a state.
func (c *Connector) AwaitTask(state string) (task Task, err error) {
	err = c.worker.await(func() error {
		if task, err = c.Task(); err == nil && task.State != state {
			return fmt.Errorf("the task of %s is not %q: %+v", c.Name, state, task)
		}
		return err
	})
	return task, err
}
