package worker

import (
	"fmt"
	"testing"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
)

// BenchmarkReplace is two transactions, of which the second replaces the message of the first.
func BenchmarkReplace(b *testing.B) {
	r := rig.New(b)
	price := outbox.Message{Topic: "prices", Replace: true}
	for i := 0; b.Loop(); i++ {
		price.OrderingKey = fmt.Sprint("product:", i)
		rig.Enqueue(b, r.DB, price)
		rig.Enqueue(b, r.DB, price)
	}
}
