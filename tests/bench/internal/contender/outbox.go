package contender

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/pgwake"
	"github.com/gorm-outbox/outbox/policy"
	"gorm.io/gorm"
)

// outboxes contains this library with different options. It uses only the public API. To measure
// another option, add an entry here and the targets for it in package workload.
var outboxes = []Definition{
	{
		Name:  "outbox",
		About: "this library with its defaults: Concurrency 20, PollInterval 1 s",
		Cases: []string{"A", "B", "C1", "E", "G", "L", "P", "Q", "S", "net-", "mysql-", "mariadb-"},
		Open:  outboxConfig{}.open,
	},
	{
		Name: "outbox-all", About: "the defaults, with one call of ProcessAll instead of Run",
		Cases: []string{"C1", "P", "mysql-C1"}, Open: outboxConfig{all: true}.open,
	},
	{
		Name: "outbox-1000", About: "BatchSize 1000",
		Cases: []string{"C", "D", "F", "X"}, Open: outboxConfig{batchSize: 1000}.open,
	},
	{
		Name: "outbox-batch", About: "BatchSize 1000, and a transport that takes 100 messages in a call",
		Cases: []string{"C1"}, Open: outboxConfig{batchSize: 1000, perCall: 100}.open,
	},
	{
		Name:  "outbox-keys",
		About: "BatchSize 1000, and an idempotency key order-N on every message",
		Cases: []string{"B", "C1"}, Open: outboxConfig{batchSize: 1000, keys: true}.open,
	},
	{
		Name: "outbox-delete",
		About: "BatchSize 1000, and Plugin{DeleteSent: true}: the records of sent messages are " +
			"deleted",
		Cases: []string{"C1", "X", "Q200"},
		Open:  outboxConfig{batchSize: 1000, plugin: outbox.Plugin{DeleteSent: true}}.open,
	},
	{
		Name: "outbox-order-10", About: "BatchSize 1000, and an ordering key out of 10 on every message",
		Cases: keyWalks, Open: outboxConfig{batchSize: 1000, ordered: 10}.open,
	},
	{
		Name:  "outbox-order-10000",
		About: "BatchSize 1000, and an ordering key out of 10,000 on every message",
		Cases: keyWalks, Open: outboxConfig{batchSize: 1000, ordered: 10_000}.open,
	},
	{
		Name: "outbox-fair-1", About: "BatchSize 1000, Plugin{Fair: true} and 1 tenant",
		Cases: walks, Open: outboxConfig{batchSize: 1000, tenants: 1}.open,
	},
	{
		Name: "outbox-fair-10000", About: "BatchSize 1000, Plugin{Fair: true} and 10,000 tenants",
		Cases: []string{"C1", "mysql-C1", "mariadb-C1"},
		Open:  outboxConfig{batchSize: 1000, tenants: 10_000}.open,
	},
	{
		Name:  "outbox-wake",
		About: "the defaults with Plugin{WakeUp: true} and a pgwake listener in the worker",
		Cases: []string{"A8", "A32", "E", "X", "G", "L"},
		Open:  outboxConfig{plugin: outbox.Plugin{WakeUp: true}}.open,
	},
	{
		Name: "outbox-order-each", About: "the defaults, and a random ordering key for each message",
		Cases: []string{"Q5", "Q200", "S", "W-idle", "W-10k", "W-1m", "W-mysql"},
		Open:  outboxConfig{ownKey: true}.open,
	},
	{
		Name:  "outbox-kafka",
		About: "as advised for Kafka: ordering keys, WakeUp, and batches of 1000 that wait 1 ms",
		Cases: []string{"Q5", "Q200"},
		Open: outboxConfig{
			plugin: outbox.Plugin{WakeUp: true}, ownKey: true, perCall: 1000, wait: time.Millisecond,
		}.open,
	},
	{
		Name: "outbox-rate", About: "the defaults, and a Rate of 1000 a second",
		Cases: []string{"Q5"}, Open: outboxConfig{rate: 1000}.open,
	},
	{
		Name: "outbox-topics", About: "ten topics with batches of 1000 that wait 1 ms",
		Cases: []string{"W-batch"},
		Open:  outboxConfig{perCall: 1000, wait: time.Millisecond, topics: 10}.open,
	},
	{
		Name: "outbox-topics-order", About: "ten topics, and a random ordering key for each message",
		Cases: []string{"W-topics"}, Open: outboxConfig{ownKey: true, topics: 10}.open,
	},
	{
		Name: "outbox-topics-fair", About: "ten topics, Plugin{Fair: true} and 1 tenant",
		Cases: []string{"W-topics"}, Open: outboxConfig{tenants: 1, topics: 10}.open,
	},
	outboxByClaim,
}

// walks are the cases for fair claims, and keyWalks those for ordering keys.
var (
	walks    = []string{"C1", "X", "mysql-C1", "mariadb-C1"}
	keyWalks = append([]string{"W-drain"}, walks...)
)

// outboxConfig holds the options that differ between the entries.
type outboxConfig struct {
	plugin    outbox.Plugin
	batchSize int
	keys      bool
	all       bool // ProcessAll instead of Run
	perCall   int  // messages in one call of the transport; zero: 1
	ordered   int  // number of ordering keys; zero: none
	tenants   int  // number of tenants, with fair claims; zero: a plain outbox

	ownKey bool          // each message has an ordering key of its own
	topics int           // number of topics, which get messages in turn; zero: 1
	rate   float64       // limit of messages per second; zero: none
	wait   time.Duration // of a batch; zero: the default
}

const (
	topic      = "orders"
	otherTopic = "mail"
)

// topicName returns the name of a topic by its number, which counts from zero.
func topicName(i int) string {
	if i <= 0 {
		return topic
	}
	return fmt.Sprintf("%s-%d", topic, i)
}

// outboxed is an app that uses the outbox.
type outboxed struct {
	app
	cfg outboxConfig
	dsn string
}

func (cfg outboxConfig) open(_ context.Context, o Options) (Contender, error) {
	app, err := openApp(o)
	if err != nil {
		return nil, err
	}
	plugin := cfg.plugin
	// Setup migrates once for all processes of a measurement.
	plugin.SkipMigrate = true
	plugin.Fair = cfg.tenants > 0
	return &outboxed{app: app, cfg: cfg, dsn: o.DSN}, app.db.Use(plugin)
}

// Setup creates the tables of the app and of the outbox.
func (c *outboxed) Setup(ctx context.Context) error {
	if err := c.setup(ctx); err != nil {
		return err
	}
	return outbox.Migrate(c.db.WithContext(ctx))
}

func (c *outboxed) message(n int) outbox.Message {
	m := outbox.Message{Topic: topic, Type: "order_placed", Payload: json.RawMessage(Payload(n))}
	if c.cfg.topics > 0 {
		m.Topic = topicName(n % c.cfg.topics)
	}
	if c.cfg.keys {
		m.IdempotencyKey = fmt.Sprintf("order-%d", n)
	}
	if c.cfg.ordered > 0 {
		m.OrderingKey = fmt.Sprintf("customer-%d", n%c.cfg.ordered)
	}
	if c.cfg.ownKey {
		m.OrderingKey = providerID() // as random as a UUID
	}
	if c.cfg.tenants > 0 {
		m.TenantID = fmt.Sprintf("tenant-%d", n%c.cfg.tenants)
	}
	return m
}

// EnqueueTx runs the transaction that the README shows.
func (c *outboxed) EnqueueTx(ctx context.Context, n int) error {
	return c.order(ctx, n, func(tx *gorm.DB) error {
		_, err := outbox.Enqueue(tx, c.message(n))
		return err
	})
}

// Bulk calls EnqueueAll.
func (c *outboxed) Bulk(ctx context.Context, from, to int) error {
	messages := make([]outbox.Message, 0, to-from)
	for n := from; n < to; n++ {
		messages = append(messages, c.message(n))
	}
	return c.enqueueAll(ctx, messages)
}

func (c *outboxed) enqueueAll(ctx context.Context, messages []outbox.Message) error {
	return c.db.WithContext(ctx).Transaction(func(tx *gorm.DB) error {
		_, err := outbox.EnqueueAll(tx, messages)
		return err
	})
}

// Drain calls Run or ProcessAll of a processor.
func (c *outboxed) Drain(ctx context.Context, w Work) error {
	handler := outbox.TransportFunc(func(ctx context.Context, d outbox.Delivery) (string, error) {
		w.Handle(ctx, d.Payload)
		return providerID(), nil
	})
	transports := map[string]outbox.Transport{topic: handler}
	if c.cfg.perCall > 0 {
		batch, err := outbox.Batch(
			outbox.BatchConfig{Size: c.cfg.perCall, Wait: c.cfg.wait}, w.handleAll,
		)
		if err != nil {
			return err
		}
		transports[topic] = batch
	}
	for i := 1; i < max(w.Topics, c.cfg.topics); i++ {
		transports[topicName(i)] = transports[topic]
	}
	cfg := outbox.ProcessorConfig{
		Transports: transports, BatchSize: c.cfg.batchSize, Concurrency: w.Concurrency,
	}
	if c.cfg.rate > 0 {
		cfg.Topics = map[string]outbox.TopicConfig{
			topic: {Transport: transports[topic], Rate: policy.Rate{PerSecond: c.cfg.rate}},
		}
		delete(transports, topic)
	}
	if c.cfg.plugin.WakeUp {
		listener, err := pgwake.New(c.db)
		if err != nil {
			return err
		}
		cfg.Listener = listener
	}
	processor, err := outbox.NewProcessor(c.db, cfg)
	if err != nil {
		return err
	}
	if !c.cfg.all {
		return processor.Run(ctx)
	}
	if s := processor.ProcessAll(ctx); s.Stopped != "" && s.Stopped != outbox.StoppedByContext {
		return fmt.Errorf("ProcessAll has stopped early: %v", s)
	}
	return nil
}

// schedule enqueues ScheduledRows.
func (c *outboxed) schedule(ctx context.Context, rows int) error {
	const perTransaction = 1000
	for from := 0; from < rows; from += perTransaction {
		var messages []outbox.Message
		for n := from; n < min(from+perTransaction, rows); n++ {
			m := c.message(n)
			m.Payload, m.Delay = json.RawMessage(Payload(template)), 24*time.Hour
			if m.OrderingKey != "" {
				m.OrderingKey = fmt.Sprintf("reminder-%d", n)
			}
			messages = append(messages, m)
		}
		if err := c.enqueueAll(ctx, messages); err != nil {
			return err
		}
	}
	return nil
}

// Background enqueues one message of the given kind and copies its row. ScheduledRows differ from
// each other, so it enqueues them all.
func (c *outboxed) Background(ctx context.Context, kind Background, rows int) error {
	if kind == ScheduledRows {
		return c.schedule(ctx, rows)
	}
	if kind == SentRows && c.cfg.plugin.DeleteSent {
		return nil
	}
	m := c.message(template)
	due := "due_at - random() * interval '1 day'"
	switch kind {
	case FutureRows:
		m.Delay = 24 * time.Hour
		due = "due_at + random() * interval '30 days'"
	case OtherRows:
		m.Topic = otherTopic
	}
	err := c.db.WithContext(ctx).Transaction(func(tx *gorm.DB) error {
		_, err := outbox.Enqueue(tx, m)
		return err
	})
	if err != nil {
		return err
	}
	if kind == SentRows {
		sent := outbox.TransportFunc(func(context.Context, outbox.Delivery) (string, error) {
			return providerID(), nil
		})
		processor, err := outbox.NewProcessor(
			c.db, outbox.ProcessorConfig{Transports: map[string]outbox.Transport{topic: sent}},
		)
		if err != nil {
			return err
		}
		if summary := processor.ProcessOnce(ctx); summary.Sent != 1 {
			return fmt.Errorf("the message in the background was not sent: %+v", summary)
		}
	}
	if c.mysql {
		return c.multiplyOnMySQL(ctx, outbox.DefaultTable, rows, map[string]string{
			"external_id": "hex(random_bytes(16))",
		})
	}
	db, err := openDatabase(ctx, Options{DSN: c.dsn}, 1)
	if err != nil {
		return err
	}
	defer db.Close()
	return db.multiply(ctx, outbox.DefaultTable, rows, map[string]string{
		"due_at": due, "external_id": "md5(external_id || random())",
	})
}

// Store returns the table of the records.
func (c *outboxed) Store() Store {
	finished := "status = 'sent' AND attempts = 1 AND external_id IS NOT NULL"
	if c.cfg.plugin.DeleteSent {
		finished = "false"
	}
	if c.mysql {
		return Store{Table: outbox.DefaultTable, Number: mysqlNumber, Finished: finished}
	}
	return Store{Table: outbox.DefaultTable, Number: "(payload->>'n')::bigint", Finished: finished}
}

// handleAll handles the messages of a batch.
func (w Work) handleAll(
	ctx context.Context, ds []outbox.Delivery,
) ([]outbox.BatchResult, error) {
	results := make([]outbox.BatchResult, len(ds))
	for i, d := range ds {
		w.Handle(ctx, d.Payload)
		results[i].ExternalID = providerID()
	}
	return results, nil
}
