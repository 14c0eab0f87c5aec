package outboxtest_test

import (
	"context"
	"fmt"
	"net/http"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/outboxtest"
	"gorm.io/gorm"
)

// provider stands in for the network.
type provider struct{}

func (provider) RoundTrip(*http.Request) (*http.Response, error) {
	return &http.Response{StatusCode: http.StatusOK, Body: http.NoBody}, nil
}

// book calls the provider.
func book(client *http.Client) error {
	response, err := client.Post("https://tickets.example/bookings", "application/json", nil)
	if err != nil {
		return err
	}
	return response.Body.Close()
}

// ticket is an application model.
type ticket struct{ ID int64 }

func ExampleGuardHTTP() {
	db, end := openExample()
	defer end()
	_ = db.AutoMigrate(&ticket{})
	t, client := exampleTB{}, &http.Client{Transport: provider{}}
	outboxtest.GuardHTTP(t, db, client)

	// The bug: if the commit fails, the provider has booked a ticket that does not exist.
	_ = db.Transaction(func(tx *gorm.DB) error {
		_ = tx.Create(&ticket{})
		return book(client)
	})

	// The fix: the call waits for the commit, and is retried until it succeeds.
	_ = db.Transaction(func(tx *gorm.DB) error {
		_ = tx.Create(&ticket{})
		_, err := outbox.Enqueue(tx, outbox.Message{Topic: "bookings"})
		return err
	})
	sent := outboxtest.Drain(t, db, map[string]outbox.Transport{"bookings": outbox.TransportFunc(
		func(context.Context, outbox.Delivery) (string, error) { return "", book(client) },
	)})
	fmt.Println(sent)
	// Output:
	// POST to tickets.example inside a database transaction
	// 	the call:        example_guard_test.go:22
	// 	the transaction: example_guard_test.go:40
	// 	A rollback does not undo the call. Enqueue a message in the transaction instead,
	// 	and make the call in its transport.
	// claimed 1, sent 1
}
