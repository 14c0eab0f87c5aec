package examples

import (
	"fmt"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/internal/testrabbit"
	"github.com/gorm-outbox/outbox/tests/internal/proxy"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/gorm-outbox/outbox/transports/amqp"
	"github.com/rabbitmq/amqp091-go"
	"github.com/stretchr/testify/require"
)

// buildWarehouse builds the consumer of example/rabbitmq for PostgreSQL, with the guide's Fallback
// and a handler that panics for negative orders. NAME names its exchange and its queue, and with
// PLAIN, that queue has no arguments.
func buildWarehouse(r *reader) {
	const handler = `outbox.Define[placed]("orders", "placed").Consume(db, "warehouse", reserve)`
	main := replaced(r.t, read(r.t, "../../example/rabbitmq/consumer/main.go"),
		`"github.com/glebarez/sqlite"`, `"os"; "gorm.io/driver/postgres"; "github.com/gorm-outbox/outbox/policy"`,
		"sqlite.Open(dsn)", `postgres.Open(os.Getenv("DSN"))`,
		reserving, panicking+reserving,
		handler, "withFallback("+handler+")",
		`"shop"`, `os.Getenv("NAME")`, `"warehouse"`, `os.Getenv("NAME")`, `"orders.placed"`, `"orders.#"`,
	) + r.block("go", "func otherTypes") + `
		var plain = os.Getenv("PLAIN") != ""
		var OrderPaid = outbox.Define[placed]("orders", "paid")
		func withFallback(h outbox.Handler) outbox.Transport {
			mux, err := outbox.Mux(h, outbox.Fallback(outbox.TransportFunc(otherTypes)))
			check(err)
			return mux
		}`
	const queue = "if _, err := ch.QueueDeclare(c.queue"
	declare := replaced(r.t, read(r.t, "../../example/rabbitmq/consumer/declare.go"),
		queue, "if plain { args = nil }; "+queue)
	r.programs["./warehouse"] = filepath.Join(r.t.TempDir(), "program")
	require.NoError(r.t, buildEdited("rabbitmq/consumer", r.programs["./warehouse"],
		map[string]string{"main.go": r.localize(main), "declare.go": declare}))
}

// warehouse is that consumer with its own database, exchange and queues.
type warehouse struct {
	*rig.Rig
	reader    reader
	name      string
	node      *testrabbit.Node
	conn      *amqp091.Connection
	transport *amqp.Transport
	database  *proxy.Proxy // between the consumer and its database
	consumer  *process
}

func newWarehouse(t *testing.T, r *reader, node *testrabbit.Node, name string) *warehouse {
	w := &warehouse{Rig: rig.New(t), reader: *r, name: name, node: node}
	url := "amqp://guest:guest@" + node.Addr()
	var err error
	w.conn, err = amqp091.Dial(url)
	require.NoError(t, err)
	w.transport, err = amqp.New(amqp.Config{URL: url, Exchange: name})
	require.NoError(t, err)
	w.database, err = proxy.New(w.Addr())
	require.NoError(t, err)
	t.Cleanup(func() {
		w.database.Close()
		require.NoError(t, w.transport.Close())
		require.NoError(t, w.conn.Close())
	})
	w.reader.t = t
	w.reader.prelude = fmt.Sprintf("NAME=%s DSN='%s'\n", name, replaced(t, w.DSN, w.Addr(), w.database.Addr()))
	return w
}

func channel(t testing.TB, conn *amqp091.Connection) *amqp091.Channel {
	ch, err := conn.Channel()
	require.NoError(t, err)
	return ch
}

// awaitQueue waits until a queue exists, with these numbers of consumers and of ready events.
func awaitQueue(t testing.TB, conn *amqp091.Connection, name string, consumers, events int) {
	t.Helper()
	rig.Await(t, fmt.Sprintf("%d consumers and %d events in %s", consumers, events, name), func() bool {
		ch := channel(t, conn)
		defer ch.Close()
		q, err := ch.QueueDeclarePassive(name, true, false, false, false, nil)
		return err == nil && q.Consumers == consumers && q.Messages == events
	})
}

func (w *warehouse) awaitQueue(name string, consumers, events int) {
	w.Helper()
	awaitQueue(w, w.conn, name, consumers, events)
}

func (w *warehouse) start() {
	w.Helper()
	w.consumer = w.reader.start("go run ./warehouse")
	w.awaitQueue(w.name, 1, 0)
}

func (w *warehouse) stop() {
	w.Helper()
	w.consumer.End(syscall.SIGTERM)
	w.consumer.exits(0)
}

func (w *warehouse) publish(events ...outbox.Delivery) {
	w.Helper()
	for _, d := range events {
		_, err := w.transport.Send(w.Context(), d)
		require.NoError(w, err)
	}
}

// follow runs the guide's command that contains the text, for this warehouse's queues.
func (w *warehouse) follow(text string) {
	w.Helper()
	script := strings.ReplaceAll(w.reader.block("sh", text), "warehouse", w.name)
	output, err := w.node.Shell(script).CombinedOutput()
	require.NoError(w, err, "%s", output)
}

// failures returns how often the consumer has logged a failure of an order's event.
func (w *warehouse) failures(order int) int {
	return strings.Count(w.consumer.String(), fmt.Sprintf(`event "%d" of type`, order))
}

// finish requires a number of dead events, and one reservation for each order, in that sequence.
func (w *warehouse) finish(dead int, orders ...int) {
	w.Helper()
	const last = 1000 // is handled after any duplicate that is still in the queue
	w.publish(placed(last))
	w.Await("the last reservation", func() bool {
		return rig.Scalar[int](w, w.DB, "SELECT count(*) FROM reservations WHERE order_id = ?", last) > 0
	})
	var reserved []int
	require.NoError(w, w.DB.Table("reservations").Order("id").Pluck("order_id", &reserved).Error)
	require.Equal(w, append(orders, last), reserved)

	// A stop would return any event that is not acknowledged. This one is rejected after the others.
	w.publish(placed(-last))
	w.awaitQueue(w.name+".dead", 0, dead+1)
	w.stop()
	w.awaitQueue(w.name, 0, 0)
}
