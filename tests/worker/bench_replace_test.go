package worker

import (
	"testing"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
)

// BenchmarkReplace is a transaction whose message replaces a pending one.
func BenchmarkReplace(b *testing.B) {
	r := rig.New(b)
	price := outbox.Message{Topic: "prices", OrderingKey: "product:7", Replace: true}
	for b.Loop() {
		rig.Enqueue(b, r.DB, price)
	}
}
