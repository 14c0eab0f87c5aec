package outbox_test

import (
	"context"
	"errors"
	"fmt"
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
	mended := outbox.RedriveOptions{Filter: outbox.Filter{Category: "template"}, Rate: 10, DryRun: true}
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
		db, outbox.PurgeOptions{OlderThan: time.Hour, Filter: outbox.Filter{Statuses: []outbox.Status{outbox.StatusPending}}},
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

	options := outbox.ListOptions{Filter: outbox.Filter{Topic: "email", Limit: 2}} // newest first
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
		Filter:   outbox.Filter{Topic: "email", Type: "newsletter"},
		Progress: func(done int64) { fmt.Println("so far", done) },
	})
	fmt.Println("withdrawn", withdrawn)
	// Output:
	// so far 2
	// withdrawn 2
}
