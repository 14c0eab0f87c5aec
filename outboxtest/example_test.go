package outboxtest_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/glebarez/sqlite"
	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/outboxtest"
	"github.com/gorm-outbox/outbox/outboxtest/sqlitetest"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

// openExample opens a separate database for an example.
func openExample() (db *gorm.DB, end func()) {
	dir, err := os.MkdirTemp("", "outboxtest")
	if err != nil {
		panic(err)
	}
	dsn := filepath.Join(dir, "shop.db") + "?_pragma=busy_timeout(30000)"
	db, err = gorm.Open(sqlite.Open(dsn), &gorm.Config{})
	if err != nil {
		panic(err)
	}
	if err := db.Use(outbox.Plugin{}); err != nil {
		panic(err)
	}
	return db, func() {
		if pool, err := db.DB(); err == nil {
			_ = pool.Close()
		}
		_ = os.RemoveAll(dir)
	}
}

// exampleT stands in for your test's *testing.T, and prints what it would report.
type exampleT struct{}

func (exampleT) Helper()                           {}
func (exampleT) Errorf(format string, args ...any) { fmt.Printf(format+"\n", args...) }
func (exampleT) FailNow()                          { runtime.Goexit() }

// exampleTB is like exampleT, for helpers that need a whole testing.TB.
type exampleTB struct{ testing.TB }

func (exampleTB) Helper()                           {}
func (exampleTB) Cleanup(func())                    {}
func (exampleTB) Errorf(format string, args ...any) { exampleT{}.Errorf(format, args...) }
func (exampleTB) FailNow()                          { exampleT{}.FailNow() }

// Log shows the first line.
func (exampleTB) Log(args ...any) {
	line, _, _ := strings.Cut(fmt.Sprintln(args...), "\n")
	fmt.Println(line)
}

// placeOrder is the code under test.
func placeOrder(tx *gorm.DB) error {
	_, err := outbox.Enqueue(tx, outbox.Message{
		Topic: "email", Type: "order_confirmation", Recipient: "ana@example.test", IdempotencyKey: "order-7",
		Payload: map[string]int{"order": 7},
	})
	return err
}

// TestPlaceOrder is the example of docs/testing.md.
func TestPlaceOrder(t *testing.T) {
	db := sqlitetest.Open(t) // in memory, with an outbox
	require.NoError(t, db.Transaction(placeOrder))
	outboxtest.RequireEnqueued(t, db, outboxtest.Match{Topic: "email", Recipient: "ana@example.test"})

	mailer := outboxtest.NewRecorder() // or your application's transport
	outboxtest.Drain(t, db, map[string]outbox.Transport{"email": mailer})
	require.Equal(t, "order_confirmation", mailer.Deliveries()[0].Type)
}

func ExampleRequireEnqueued() {
	db, end := openExample()
	defer end()
	t := exampleT{}

	_ = db.Transaction(func(tx *gorm.DB) error {
		_ = placeOrder(tx)
		r := outboxtest.RequireEnqueued(t, tx, outboxtest.Match{
			Topic: "email", IdempotencyKey: "order-7", Payload: map[string]int{"order": 7},
		})
		fmt.Println(r.Type, "to", r.Recipient)
		return nil
	})
	// Output: order_confirmation to ana@example.test
}

func ExampleRequireNotEnqueued() {
	db, end := openExample()
	defer end()
	t := exampleT{}

	err := db.Transaction(func(tx *gorm.DB) error {
		_ = placeOrder(tx)
		return fmt.Errorf("out of stock")
	})
	outboxtest.RequireNotEnqueued(t, db, outboxtest.Match{Topic: "email"})
	fmt.Println("no email:", err)
	// Output: no email: out of stock
}

func ExampleRequireCount() {
	db, end := openExample()
	defer end()
	t := exampleT{}
	_ = db.Transaction(placeOrder)

	done := make(chan struct{})
	go func() { // only because a failure ends the goroutine
		defer close(done)
		outboxtest.RequireCount(t, db, 2, outboxtest.Match{Topic: "email", Recipient: "ana@example.test"})
	}()
	<-done
	// Output:
	// 1 enqueued with topic "email", the recipient; must be 2
	// enqueued:
	// 	topic "email", type "order_confirmation", key "order-7" (pending)
}

func ExampleRecorder() {
	db, end := openExample()
	defer end()
	_ = db.Transaction(placeOrder)

	rec := outboxtest.NewRecorder(outboxtest.Refuse(policy.CategoryNumber, "550"))
	p, err := outbox.NewProcessor(db, outbox.ProcessorConfig{Transports: map[string]outbox.Transport{"email": rec}})
	if err != nil {
		panic(err)
	}
	summary := p.ProcessOnce(context.Background())
	fmt.Println("rejected:", summary.Rejected)
	for _, d := range rec.Deliveries() {
		fmt.Println(d.Type, "to", d.Recipient, string(d.Payload))
	}
	// Output:
	// rejected: 1
	// order_confirmation to ana@example.test {"order":7}
}
