package outbox_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/policy"
	"gorm.io/gorm"
)

func ExampleTopicConfig_classes() {
	db, closeShop := openShop()
	defer closeShop()
	check(db.Use(outbox.Plugin{}))
	send := outbox.TransportFunc(func(_ context.Context, d outbox.Delivery) (string, error) {
		fmt.Println(d.Topic, "to", d.Recipient)
		if d.Topic == "whatsapp" {
			return "", &policy.Failure{Category: policy.CategoryCredentials, Code: "190"}
		}
		return "", nil
	})
	processor, err := outbox.NewProcessor(db, outbox.ProcessorConfig{
		Topics: map[string]outbox.TopicConfig{
			"whatsapp": {
				Transport: send, DeadLetter: sendSMSInstead,
				Classes: map[policy.Category]policy.Class{
					policy.CategoryCredentials:      policy.Permanent,
					"credentials/credentials_error": policy.Transient, // only the lookup has failed
					"template/132015":               policy.Permanent,
				},
			},
			"sms": {Transport: send},
		},
	})
	check(err)

	check(db.Transaction(func(tx *gorm.DB) error {
		_, err := outbox.Enqueue(tx, outbox.Message{Topic: "whatsapp", Recipient: "+12025550101"})
		return err
	}))
	processor.ProcessAll(context.Background())
	// Output:
	// whatsapp to +12025550101
	// sms to +12025550101
}

// A scheduled job that sends a few notifications in each run, and reports only through its Summary.
// It retries while a provider is down or busy, but gives up on a message that is refused or cannot
// be rendered.
func ExampleProcessorConfig_notificationJob() {
	db, closeShop := openShop()
	defer closeShop()
	check(db.Use(outbox.Plugin{}))
	send := outbox.TransportFunc(func(context.Context, outbox.Delivery) (string, error) {
		return "", &policy.Failure{Category: policy.CategoryBilling}
	})

	classes := map[policy.Category]policy.Class{
		"credentials": policy.Permanent, "billing": policy.Permanent, "rejected": policy.Permanent,
		"template": policy.Permanent, "number": policy.Permanent, "window": policy.Permanent,
		"rate_limited": policy.Transient, "idempotency_conflict": policy.Transient,
		"credentials/credentials_error": policy.Transient, // only the lookup has failed
	}
	processor, err := outbox.NewProcessor(db, outbox.ProcessorConfig{
		Topics: map[string]outbox.TopicConfig{
			"email":    {Transport: send, Classes: classes},
			"whatsapp": {Transport: send, Classes: classes},
		},
		BatchSize: 20, Concurrency: 5, Lease: 10 * time.Minute,
		Backoff: policy.Backoff{Max: time.Hour}, Logger: slog.New(slog.DiscardHandler),
	})
	check(err)

	check(db.Transaction(func(tx *gorm.DB) error {
		_, err := outbox.Enqueue(tx, outbox.Message{Topic: "whatsapp", Recipient: "+12025550101"})
		return err
	}))
	fmt.Println(processor.ProcessOnce(context.Background()))
	// Output: claimed 1, rejected 1
}

// A relay that handles events one at a time and gives up after about an hour. The application's own
// job deletes finished events after a week.
func ExampleProcessorConfig_eventRelay() {
	db, closeShop := openShop()
	defer closeShop()
	check(db.Use(outbox.Plugin{MaxAttempts: 8}))
	relay := outbox.TransportFunc(func(context.Context, outbox.Delivery) (string, error) {
		return "", errors.New("the ledger is closed")
	})

	processor, err := outbox.NewProcessor(db, outbox.ProcessorConfig{
		Transports: map[string]outbox.Transport{"ledger": relay},
		BatchSize:  50, Concurrency: 1, Lease: time.Minute,
		Backoff:   policy.Backoff{Max: time.Hour, Jitter: 1e-12}, // zero would mean 20%
		ErrorText: error.Error,                                   // these errors quote nothing private
		Logger:    slog.New(slog.DiscardHandler),
	})
	check(err)

	check(db.Transaction(func(tx *gorm.DB) error {
		_, err := outbox.Enqueue(tx, outbox.Message{Topic: "ledger", Type: "invoice.paid"})
		return err
	}))
	processor.ProcessOnce(context.Background())
	var r outbox.Record
	check(db.First(&r).Error)
	fmt.Println(*r.LastErrorText, "- retry in", r.DueAt.Sub(r.UpdatedAt).Round(time.Second))

	_, err = outbox.Purge(db, outbox.PurgeOptions{OlderThan: 7 * 24 * time.Hour})
	check(err)
	// Output: the ledger is closed - retry in 30s
}
