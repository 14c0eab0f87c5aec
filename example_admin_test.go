package outbox_test

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/policy"
	"gorm.io/gorm"
)

func ExampleRedrive() {
	db, closeShop := openShop()
	defer closeShop()
	_ = db.Use(outbox.Plugin{})
	_ = db.Transaction(func(tx *gorm.DB) error {
		_, err := outbox.EnqueueAll(tx, []outbox.Message{{Topic: "email"}, {Topic: "email"}})
		return err
	})
	broken := outbox.TransportFunc(func(context.Context, outbox.Delivery) (string, error) {
		return "", policy.Failure{Category: policy.CategoryTemplate, Code: "unknown_field"}
	})
	processor, _ := outbox.NewProcessor(
		db, outbox.ProcessorConfig{Transports: map[string]outbox.Transport{"email": broken}},
	)
	fmt.Println(processor.ProcessOnce(context.Background()))

	// The template is fixed. Count the affected messages, then retry them, ten per second.
	mended := outbox.RedriveOptions{Filter: outbox.Filter{Category: "template", Many: true}, Rate: 10, DryRun: true}
	count, _ := outbox.Redrive(db, mended)
	fmt.Println("dead", count)
	mended.DryRun = false
	count, _ = outbox.Redrive(db, mended)
	fmt.Println("revived", count)
	// Output:
	// claimed 2, rejected 2
	// dead 2
	// revived 2
}

func ExampleStats() {
	db, closeShop := openShop()
	defer closeShop()
	_ = db.Use(outbox.Plugin{})
	_ = db.Transaction(func(tx *gorm.DB) error {
		_, err := outbox.EnqueueAll(tx, []outbox.Message{{Topic: "email"}, {Topic: "orders", Delay: time.Hour}})
		return err
	})

	stats, _ := outbox.Stats(db)
	for _, topic := range stats {
		fmt.Println(
			topic.Topic, "due", topic.Due, "scheduled", topic.Scheduled, "alert", topic.OldestDue > 5*time.Minute,
		)
	}
	// Output:
	// email due 1 scheduled 0 alert false
	// orders due 0 scheduled 1 alert false
}

func ExampleExplain() {
	db, closeShop := openShop()
	defer closeShop()
	_ = db.Use(outbox.Plugin{})
	_ = db.Transaction(func(tx *gorm.DB) error {
		_, err := outbox.Enqueue(
			tx, outbox.Message{Topic: "email", ScheduledFor: time.Date(2100, 1, 1, 9, 0, 0, 0, time.UTC)},
		)
		return err
	})
	why, _ := outbox.Explain(db, 1)
	fmt.Println(why)
	// Output: Record 1 of topic email is not due until 2100-01-01T09:00:00Z.
}

func ExamplePurge() {
	db, closeShop := openShop()
	defer closeShop()
	_ = db.Use(outbox.Plugin{})

	// In a daily job: delete the records that finished more than a week ago.
	deleted, err := outbox.Purge(db, outbox.PurgeOptions{OlderThan: 7 * 24 * time.Hour})
	fmt.Println(deleted, err)

	// Unfinished records cannot be purged.
	_, err = outbox.Purge(
		db, outbox.PurgeOptions{OlderThan: 7 * 24 * time.Hour, Filter: outbox.Filter{Statuses: []outbox.Status{outbox.StatusPending}}},
	)
	fmt.Println(errors.Is(err, outbox.ErrInvalid))
	// Output:
	// 0 <nil>
	// true
}

func ExampleList() {
	db, closeShop := openShop()
	defer closeShop()
	_ = db.Use(outbox.Plugin{})
	_ = db.Transaction(func(tx *gorm.DB) error {
		_, err := outbox.EnqueueAll(tx, []outbox.Message{
			{Topic: "email", Type: "first"}, {Topic: "email", Type: "second"}, {Topic: "email", Type: "third"},
		})
		return err
	})

	options := outbox.ListOptions{Filter: outbox.Filter{Topic: "email", Many: true, Limit: 2}} // newest first
	for page, err := outbox.List(db, options); err == nil && len(page) > 0; page, err = outbox.List(db, options) {
		for _, record := range page {
			fmt.Println(record.ID, record.Type, record.Status)
		}
		options.After = page[len(page)-1]
	}
	// Output:
	// 3 third pending
	// 2 second pending
	// 1 first pending
}

func ExampleGet() {
	db, closeShop := openShop()
	defer closeShop()
	_ = db.Use(outbox.Plugin{})
	_ = db.Transaction(func(tx *gorm.DB) error {
		_, err := outbox.Enqueue(tx, outbox.Message{Topic: "email", Recipient: "ana@example.test"})
		return err
	})

	hidden, _ := outbox.Get(db, 1, outbox.GetOptions{})
	fmt.Printf("%s to %q\n", hidden.Status, hidden.Recipient)
	shown, _ := outbox.Get(db, 1, outbox.GetOptions{Reveal: true})
	fmt.Printf("%s to %q\n", shown.Status, shown.Recipient)
	_, err := outbox.Get(db, 2, outbox.GetOptions{})
	fmt.Println(errors.Is(err, gorm.ErrRecordNotFound))
	// Output:
	// pending to ""
	// pending to "ana@example.test"
	// true
}

func ExampleFailures() {
	db, closeShop := openShop()
	defer closeShop()
	_ = db.Use(outbox.Plugin{})
	_ = db.Transaction(func(tx *gorm.DB) error {
		_, err := outbox.EnqueueAll(tx, []outbox.Message{{Topic: "email"}, {Topic: "email"}})
		return err
	})
	broken := outbox.TransportFunc(func(context.Context, outbox.Delivery) (string, error) {
		return "", policy.Failure{Category: policy.CategoryTemplate, Code: "unknown_field"}
	})
	processor, _ := outbox.NewProcessor(
		db, outbox.ProcessorConfig{Transports: map[string]outbox.Transport{"email": broken}},
	)
	processor.ProcessOnce(context.Background())

	causes, _ := outbox.Failures(db, outbox.Filter{All: true})
	for _, cause := range causes {
		fmt.Println(cause.Count, cause.Topic, cause.Category, cause.Code)
	}
	// Output: 2 email template unknown_field
}

func ExampleCancelAll() {
	db, closeShop := openShop()
	defer closeShop()
	_ = db.Use(outbox.Plugin{})
	_ = db.Transaction(func(tx *gorm.DB) error {
		_, err := outbox.EnqueueAll(tx, []outbox.Message{
			{Topic: "email", Type: "newsletter"}, {Topic: "email", Type: "newsletter"}, {Topic: "email", Type: "invoice"},
		})
		return err
	})

	withdrawn, _ := outbox.CancelAll(db, outbox.CancelOptions{
		Filter:   outbox.Filter{Topic: "email", Type: "newsletter", Many: true},
		Progress: func(done int64) { fmt.Println("so far", done) },
	})
	fmt.Println("withdrawn", withdrawn)
	// Output:
	// so far 2
	// withdrawn 2
}

func ExampleRevise() {
	db, closeShop := openShop()
	defer closeShop()
	_ = db.Use(outbox.Plugin{})

	var receipt outbox.Receipt
	_ = db.Transaction(func(tx *gorm.DB) (err error) {
		receipt, err = outbox.Enqueue(tx, outbox.Message{Topic: "email", Recipient: "ana@exmaple.test"})
		return err
	})
	email := outbox.TransportFunc(func(_ context.Context, d outbox.Delivery) (string, error) {
		if d.Recipient != "ana@example.test" {
			return "", policy.Failure{Category: policy.CategoryNumber, Code: "550"}
		}
		return "", nil
	})
	processor, _ := outbox.NewProcessor(
		db, outbox.ProcessorConfig{Transports: map[string]outbox.Transport{"email": email}},
	)
	fmt.Println(processor.ProcessOnce(context.Background()))

	// The address was mistyped. Correct it, then send the message again.
	address := "ana@example.test"
	_ = db.Transaction(func(tx *gorm.DB) error {
		revised, err := outbox.Revise(tx, receipt.ID, outbox.Revision{Recipient: &address})
		fmt.Println("revised", revised)
		return err
	})
	_, _ = outbox.Redrive(db, outbox.RedriveOptions{Filter: outbox.Filter{IDs: []int64{receipt.ID}}})
	fmt.Println(processor.ProcessOnce(context.Background()))
	// Output:
	// claimed 1, rejected 1
	// revised true
	// claimed 1, sent 1
}

// Parcel is a business object whose events must arrive in order.
type Parcel struct {
	ID     int64
	Status string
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
		Retention: outbox.Retention{Sent: time.Second, Sink: appendTo(archive)},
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
	_ = json.NewDecoder(bytes.NewReader(text)).Decode(&r)
	fmt.Println(r.Status, r.Topic, r.Payload)
	// Output: sent email "Hello"
}
