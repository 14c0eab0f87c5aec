package outbox_test

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/glebarez/sqlite"
	"github.com/gorm-outbox/outbox"
	"gorm.io/driver/mysql"
	"gorm.io/driver/postgres"
	"gorm.io/gorm"
)

// openShop opens a temporary database for an example.
func openShop() (*gorm.DB, func()) {
	dir, err := os.MkdirTemp("", "outbox-example")
	if err != nil {
		panic(err)
	}
	db, err := gorm.Open(sqlite.Open(filepath.Join(dir, "shop.db")), &gorm.Config{})
	if err != nil {
		panic(err)
	}
	return db, func() {
		if pool, err := db.DB(); err == nil {
			_ = pool.Close()
		}
		_ = os.RemoveAll(dir)
	}
}

type Order struct {
	ID    int64
	Email string
}

func Example() {
	db, closeShop := openShop()
	defer closeShop()

	// At startup: install the outbox.
	if err := db.Use(outbox.Plugin{}); err != nil {
		panic(err)
	}
	_ = db.AutoMigrate(&Order{})

	// In the service: write the order and its message in one transaction.
	err := db.Transaction(func(tx *gorm.DB) error {
		order := Order{Email: "ana@example.test"}
		if err := tx.Create(&order).Error; err != nil {
			return err
		}
		_, err := outbox.Enqueue(tx, outbox.Message{
			Topic:          "email",
			Type:           "order_confirmation",
			Recipient:      order.Email,
			IdempotencyKey: fmt.Sprintf("order-confirmation-%d", order.ID),
			Payload:        map[string]any{"order": order.ID},
		})
		return err
	})
	if err != nil {
		panic(err)
	}

	// In the worker: deliver the messages that are due.
	email := outbox.TransportFunc(func(ctx context.Context, d outbox.Delivery) (string, error) {
		// Pass d.ProviderKey to a provider that supports idempotency keys.
		fmt.Println(d.Type, "to", d.Recipient, string(d.Payload))
		return "provider-id-1", nil
	})
	processor, err := outbox.NewProcessor(
		db, outbox.ProcessorConfig{Transports: map[string]outbox.Transport{"email": email}},
	)
	if err != nil {
		panic(err)
	}
	summary := processor.ProcessOnce(context.Background())
	fmt.Println("claimed", summary.Claimed, "sent", summary.Sent)
	// Output:
	// order_confirmation to ana@example.test {"order":1}
	// claimed 1 sent 1
}

func ExamplePlugin() {
	db, closeShop := openShop()
	defer closeShop()

	// Install two outboxes: the default one, and one for notices with its own table and tenants.
	notices := outbox.Plugin{
		Table: "notices", Tenant: outbox.TenantColumn{Name: "club_id", Type: "bigint"}, MaxAttempts: 3,
	}
	_ = db.Use(outbox.Plugin{})
	_ = db.Use(notices)

	_ = db.Transaction(func(tx *gorm.DB) error {
		receipt, err := notices.Enqueue(
			tx, outbox.Message{Topic: "whatsapp", TenantID: "12", IdempotencyKey: "match-3-tomorrow"},
		)
		fmt.Println(receipt.ID, receipt.New, err)
		return err
	})

	var count int64
	db.Table("notices").Where("club_id = ?", 12).Count(&count)
	fmt.Println(count)
	// Output:
	// 1 true <nil>
	// 1
}

func ExampleMigrationSQL() {
	// Use the SQL with goose, atlas or golang-migrate, and set SkipMigrate in the plugin.
	statements, err := outbox.MigrationSQL("postgres", outbox.Plugin{Table: "app.outbox"})
	if err != nil {
		panic(err)
	}
	for _, line := range strings.Split(statements, "\n") {
		if strings.HasPrefix(line, "CREATE INDEX") {
			fmt.Println(line)
		}
	}
	// Output:
	// CREATE INDEX IF NOT EXISTS "outbox_due" ON "app"."outbox" (topic, due_at, id) WHERE ordering_key IS NULL AND sent_at IS NULL AND dead_at IS NULL;
	// CREATE INDEX IF NOT EXISTS "outbox_order" ON "app"."outbox" (topic, ordering_key, id) WHERE ordering_key IS NOT NULL AND sent_at IS NULL AND (dead_at IS NULL OR blocks_key);
	// CREATE INDEX IF NOT EXISTS "outbox_recent" ON "app"."outbox" (topic, due_at) WHERE ordering_key IS NOT NULL AND sent_at IS NULL AND dead_at IS NULL;
	// CREATE INDEX IF NOT EXISTS "outbox_external" ON "app"."outbox" (external_id) WHERE external_id IS NOT NULL;
	// CREATE INDEX IF NOT EXISTS "outbox_dead" ON "app"."outbox" (dead_at, id) WHERE dead_at IS NOT NULL;
	// CREATE INDEX IF NOT EXISTS "outbox_failing" ON "app"."outbox" (topic, failing_since, id) WHERE failing_since IS NOT NULL AND sent_at IS NULL AND dead_at IS NULL;
}

// An application on PostgreSQL.
func ExamplePlugin_postgres() {
	db, err := gorm.Open(
		postgres.Open("postgres://shop@db.example.com/shop"), &gorm.Config{},
	)
	check(err)
	check(db.Use(outbox.Plugin{}))
}

// An application on MySQL or MariaDB. After a failover, rejectReadOnly makes the driver disconnect
// from a server that has become read-only, including for the application's own statements.
func ExamplePlugin_mysql() {
	db, err := gorm.Open(mysql.Open(
		"shop:secret@tcp(db.example.com)/shop?charset=utf8mb4&parseTime=true&rejectReadOnly=true",
	), &gorm.Config{})
	check(err)
	check(db.Use(outbox.Plugin{}))
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func ExampleProcessor_Run() {
	db, closeShop := openShop()
	defer closeShop()
	_ = db.Use(outbox.Plugin{})

	delivered := make(chan string)
	orders := outbox.TransportFunc(func(_ context.Context, d outbox.Delivery) (string, error) {
		delivered <- d.Type
		return "", nil
	})
	processor, _ := outbox.NewProcessor(db, outbox.ProcessorConfig{
		Transports:   map[string]outbox.Transport{"orders": orders},
		PollInterval: 10 * time.Millisecond,
	})

	ctx, stop := context.WithCancel(context.Background())
	done := make(chan error)
	go func() { done <- processor.Run(ctx) }()

	_ = db.Transaction(func(tx *gorm.DB) error {
		_, err := outbox.Enqueue(tx, outbox.Message{Topic: "orders", Type: "evt.order.created.v1"})
		return err
	})
	fmt.Println(<-delivered)
	stop() // as on SIGTERM: Run finishes and records attempts in flight
	fmt.Println(<-done)
	// Output:
	// evt.order.created.v1
	// <nil>
}

// Count events by topic and kind for metrics. Without a metrics system, use Processor.Totals.
func ExampleProcessorConfig_onEvent() {
	db, closeShop := openShop()
	defer closeShop()
	_ = db.Use(outbox.Plugin{})
	_ = db.Transaction(func(tx *gorm.DB) error {
		_, err := outbox.EnqueueAll(tx, []outbox.Message{
			{Topic: "email"}, {Topic: "email", ExpiresAt: time.Date(2020, 1, 1, 0, 0, 0, 0, time.UTC)},
		})
		return err
	})

	email := outbox.TransportFunc(func(context.Context, outbox.Delivery) (string, error) { return "", nil })
	var mu sync.Mutex
	counters := map[string]int{}
	processor, _ := outbox.NewProcessor(db, outbox.ProcessorConfig{
		Transports: map[string]outbox.Transport{"email": email},
		OnEvent: func(_ context.Context, e outbox.Event) {
			mu.Lock()
			defer mu.Unlock()
			counters[e.Topic+" "+string(e.Kind)] += e.Count
		},
	})
	processor.ProcessOnce(context.Background())
	fmt.Println(counters)
	fmt.Println(processor.Totals())
	// Output:
	// map[email attempted:1 email claimed:2 email expired:1]
	// claimed 2, sent 1, expired 1
}

func ExampleReadSettings() {
	table := map[string]string{"OUTBOX_BATCH_SIZE": "200", "OUTBOX_LEASE_SECONDS": "120"}
	lookup := func(key string) (string, bool) { // or use os.LookupEnv
		value, ok := table[key]
		return value, ok
	}
	settings, err := outbox.ReadSettings(lookup)
	fmt.Println(settings.BatchSize, settings.Lease, err)

	table["OUTBOX_BATCH_SIZE"], table["OUTBOX_LEASE_SECONDS"] = "5000", "soon"
	_, err = outbox.ReadSettings(lookup)
	fmt.Println(err)
	// Output:
	// 200 2m0s <nil>
	// outbox: invalid: settings: OUTBOX_BATCH_SIZE must be a whole number from 1 to 500; OUTBOX_LEASE_SECONDS must be a whole number from 10 to 3600
}

// appendTo returns a Sink that appends records to a file as JSON lines. It returns once they are on
// disk. If the process crashes before the commit, the records are appended again, so readers should
// deduplicate by ID, and skip blank lines and lines truncated by a crash.
func appendTo(name string) func(*gorm.DB, []outbox.Record) error {
	return func(_ *gorm.DB, records []outbox.Record) error {
		lines := bytes.NewBufferString("\n") // terminates a truncated line
		encoder := json.NewEncoder(lines)
		for _, r := range records {
			if err := encoder.Encode(r); err != nil {
				return err
			}
		}
		file, err := os.OpenFile(name, os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o600)
		if err != nil {
			return err
		}
		_, err = file.Write(lines.Bytes())
		return errors.Join(err, file.Sync(), file.Close())
	}
}

func ExampleRetention() {
	db, closeShop := openShop()
	defer closeShop()
	_ = db.Use(outbox.Plugin{})
	_ = db.Transaction(func(tx *gorm.DB) error {
		_, err := outbox.Enqueue(tx, outbox.Message{Topic: "email", Payload: "Hello"})
		return err
	})
	dir, _ := os.MkdirTemp("", "archive")
	defer func() { _ = os.RemoveAll(dir) }()
	archive := filepath.Join(dir, "2026.jsonl")

	processor, _ := outbox.NewProcessor(db, outbox.ProcessorConfig{
		Transports: map[string]outbox.Transport{"email": outbox.TransportFunc(
			func(context.Context, outbox.Delivery) (string, error) { return "", nil },
		)},
		Retention: outbox.Retention{Sent: time.Millisecond, Sink: appendTo(archive)},
	})
	ctx, cancel := context.WithCancel(context.Background())
	go func() {
		defer cancel()
		for range time.Tick(10 * time.Millisecond) {
			if n, err := outbox.Count(db, outbox.Filter{All: true}); n == 0 && err == nil {
				return
			}
		}
	}()
	_ = processor.Run(ctx)

	text, _ := os.ReadFile(archive)
	var r outbox.Record
	_ = json.Unmarshal(bytes.TrimSpace(text), &r)
	fmt.Println(r.Status, r.Topic, r.Payload)
	// Output: sent email "Hello"
}
