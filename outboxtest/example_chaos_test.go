package outboxtest_test

import (
	"context"
	"sync"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/outboxtest"
)

// testServer stands in for the server that receives the messages in your test.
type testServer struct {
	mu  sync.Mutex
	ids []string
}

func (s *testServer) accept(id string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.ids = append(s.ids, id)
}

func (s *testServer) accepted() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.ids
}

func ExampleChaos() {
	db, end := openExample() // your database, with db.Use(outbox.Plugin{})
	defer end()
	t, server := exampleTB{}, &testServer{}
	transport := outbox.TransportFunc(func(_ context.Context, d outbox.Delivery) (string, error) {
		server.accept(d.MessageID) // your transport makes a request here
		return "", nil
	})

	outboxtest.Chaos(t, db, transport, outboxtest.ChaosOptions{
		Messages: 20,
		Message: func(n int) outbox.Message {
			return outbox.Message{Topic: "orders", Type: "order_placed", Payload: map[string]int{"order": n}}
		},
		Received: server.accepted,
	})
	// Output: every committed message delivered (20), none invented, every duplicate explained
}
