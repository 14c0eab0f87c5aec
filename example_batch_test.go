package outbox_test

import (
	"context"
	"errors"
	"fmt"

	"github.com/gorm-outbox/outbox"
	"gorm.io/gorm"
)

// queue stands for a provider that takes ten messages in one request.
type queue struct{}

// put returns the id of each message that the queue has accepted, and "" for the others.
func (queue) put(_ context.Context, key string, bodies []string) ([]string, error) {
	fmt.Println(len(bodies), "messages, key of", len(key), "characters")
	return []string{"id-1", "", "id-3"}[:len(bodies)], nil
}

// sendToQueue is an outbox.BatchFunc.
func sendToQueue(ctx context.Context, ds []outbox.Delivery) ([]outbox.BatchResult, error) {
	var bodies []string
	for _, d := range ds {
		bodies = append(bodies, string(d.Payload))
	}
	ids, err := queue{}.put(ctx, outbox.BatchKey(ds), bodies)
	if err != nil {
		return nil, err // of every message
	}
	results := make([]outbox.BatchResult, len(ds))
	for i, id := range ids {
		if results[i].ExternalID = id; id == "" {
			results[i].Err = errors.New("the queue did not take it")
		}
	}
	return results, nil
}

func ExampleBatch() {
	db, closeShop := openShop()
	defer closeShop()
	_ = db.Use(outbox.Plugin{})
	_ = db.Transaction(func(tx *gorm.DB) error {
		_, err := outbox.EnqueueAll(tx, []outbox.Message{
			{Topic: "orders", Payload: 1}, {Topic: "orders", Payload: 2}, {Topic: "orders", Payload: 3},
		})
		return err
	})

	transport, err := outbox.Batch(outbox.BatchConfig{Size: 10, Keyed: true}, sendToQueue)
	if err != nil {
		panic(err)
	}
	processor, _ := outbox.NewProcessor(
		db, outbox.ProcessorConfig{Transports: map[string]outbox.Transport{"orders": transport}},
	)
	summary := processor.ProcessOnce(context.Background())
	fmt.Println("sent:", summary.Sent, "retried:", summary.Retried)
	// Output:
	// 3 messages, key of 64 characters
	// sent: 2 retried: 1
}
