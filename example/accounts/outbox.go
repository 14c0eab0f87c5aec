package main

import (
	"context"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/gorm-outbox/outbox/transports/email"
	"gorm.io/gorm"
)

var plugin = outbox.Plugin{MaxPayload: 1 << 20} // the default is 256 KiB

func newProcessor(db *gorm.DB, from string, sender email.Sender) (*outbox.Processor, error) {
	if err := db.Use(plugin); err != nil {
		return nil, err
	}
	decode := func(_ context.Context, d outbox.Delivery) (email.Message, error) {
		return outbox.Decode[email.Message](d)
	}
	transport, err := email.New(email.Config{From: from, Render: decode, Sender: sender})
	if err != nil {
		return nil, err
	}
	return outbox.NewProcessor(db, outbox.ProcessorConfig{
		Topics: map[string]outbox.TopicConfig{
			"email": {Transport: transport, Concurrency: 3, Rate: policy.Rate{PerSecond: 10}},
		},
		// A login code needs a quick first retry. With this Factor, retries still last 30 hours.
		Backoff:     policy.Backoff{Base: time.Second, Factor: 3},
		Retention:   outbox.Retention{Sent: 30 * 24 * time.Hour, Dead: 90 * 24 * time.Hour},
		StopTimeout: 7 * time.Second, // Docker kills after 10 seconds
	})
}
