package microbench

import (
	"cmp"
	"context"
	"fmt"
	"testing"

	driver "github.com/glebarez/sqlite"
	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/internal/store"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
	"gorm.io/gorm/logger"
)

// The benchmarks here are of this library's own work and its allocations: SQLite in memory costs little and waits for
// nothing. What PostgreSQL makes of it is measured in tests and tests/bench.

const benchBatch = 100

func benchStore(b *testing.B) (*gorm.DB, *store.Queue) {
	b.Helper()
	db, err := gorm.Open(driver.Open("file:"+b.Name()+"?mode=memory"), &gorm.Config{Logger: logger.Discard})
	require.NoError(b, err)
	pool, err := db.DB()
	require.NoError(b, err)
	pool.SetMaxOpenConns(1) // each connection would be a database of its own
	b.Cleanup(func() { pool.Close() })
	require.NoError(b, db.Use(outbox.Plugin{}))
	s, err := store.New(db.Name(), store.Options{
		Table: outbox.DefaultTable, TenantName: "tenant_id", TenantType: "text", Record: outbox.Record{},
	})
	require.NoError(b, err)
	require.NoError(b, s.Prepare(context.Background(), db))
	return db, s.On(db)
}

func benchMessages(n int) []outbox.Message {
	messages := make([]outbox.Message, n)
	for i := range messages {
		messages[i] = outbox.Message{
			Topic: "email", Type: "order_confirmation", Recipient: "ana@example.test",
			Payload: map[string]any{
				"order": i, "total": "12.50", "note": "about two hundred bytes of JSON are a usual size",
			},
		}
	}
	return messages
}

func benchEnqueue(b *testing.B, db *gorm.DB, messages []outbox.Message) {
	b.Helper()
	err := db.Transaction(func(tx *gorm.DB) error {
		_, err := outbox.EnqueueAll(tx, messages)
		return err
	})
	if err != nil {
		b.Fatal(err)
	}
}

// BenchmarkEnqueue is one message in a transaction of its own.
func BenchmarkEnqueue(b *testing.B) { benchTransactions(b, 1) }

// BenchmarkEnqueueAll is a transaction with a hundred.
func BenchmarkEnqueueAll(b *testing.B) { benchTransactions(b, benchBatch) }

func benchTransactions(b *testing.B, size int) {
	b.Helper()
	db, _ := benchStore(b)
	messages := benchMessages(size)
	b.ReportAllocs()
	b.ResetTimer()
	for i := 0; i < b.N; i++ {
		benchEnqueue(b, db, messages)
	}
}

// benchClaim claims a batch that has just been enqueued.
func benchClaim(b *testing.B, s *store.Queue) []*store.Claim {
	claims, err := s.Claim(context.Background(), store.ClaimRequest{
		Topic: "email", Limit: benchBatch, Owner: "bench", Lease: outbox.DefaultLease,
	})
	if err != nil || len(claims) != benchBatch {
		b.Fatal(len(claims), err)
	}
	return claims
}

func benchRecord(b *testing.B, s *store.Queue, claims []*store.Claim) {
	outcomes := make([]store.Outcome, len(claims))
	for i, c := range claims {
		outcomes[i] = store.Outcome{ID: c.ID, Token: c.Token, Status: outbox.StatusSent, Attempt: c.Attempt}
	}
	written, err := s.Record(context.Background(), outcomes, false)
	if err != nil || len(written) != benchBatch {
		b.Fatal(len(written), err)
	}
}

// BenchmarkClaim is the claim of a hundred records.
func BenchmarkClaim(b *testing.B) {
	db, s := benchStore(b)
	messages := benchMessages(benchBatch)
	b.ReportAllocs()
	b.ResetTimer()
	for i := 0; i < b.N; i++ {
		b.StopTimer()
		benchEnqueue(b, db, messages)
		b.StartTimer()
		benchClaim(b, s)
	}
}

// BenchmarkRecord is the recording of a hundred outcomes.
func BenchmarkRecord(b *testing.B) {
	db, s := benchStore(b)
	messages := benchMessages(benchBatch)
	b.ReportAllocs()
	b.ResetTimer()
	for i := 0; i < b.N; i++ {
		b.StopTimer()
		benchEnqueue(b, db, messages)
		claims := benchClaim(b, s)
		b.StartTimer()
		benchRecord(b, s, claims)
	}
}

// benchOrder is a model that declares no messages.
type benchOrder struct {
	ID       int64
	Customer string
	Total    int64
}

// BenchmarkCreate is a GORM create of a model that declares no messages.
func BenchmarkCreate(b *testing.B) {
	db, _ := benchStore(b)
	require.NoError(b, db.AutoMigrate(&benchOrder{}))
	b.ReportAllocs()
	b.ResetTimer()
	for i := 0; i < b.N; i++ {
		if err := db.Create(&benchOrder{Customer: "ana", Total: 1250}).Error; err != nil {
			b.Fatal(err)
		}
	}
}

// BenchmarkCreateCallbacks is the part of BenchmarkCreate that the outbox adds.
func BenchmarkCreateCallbacks(b *testing.B) {
	db, _ := benchStore(b)
	tx := db.Model(&benchOrder{})
	require.NoError(b, tx.Statement.Parse(&benchOrder{}))
	create := db.Callback().Create()
	save, enqueue := create.Get("outbox:save"), create.Get("outbox:enqueue")
	b.ReportAllocs()
	b.ResetTimer()
	for i := 0; i < b.N; i++ {
		save(tx)
		enqueue(tx)
	}
}

// BenchmarkUpdate is a GORM update of a model that declares no messages.
func BenchmarkUpdate(b *testing.B) {
	db, _ := benchStore(b)
	require.NoError(b, db.AutoMigrate(&benchOrder{}))
	order := &benchOrder{Customer: "ana"}
	require.NoError(b, db.Create(order).Error)
	b.ReportAllocs()
	for b.Loop() {
		if err := db.Model(order).Update("total", 1250).Error; err != nil {
			b.Fatal(err)
		}
	}
}

// benchUser has the method of a Declarer, a default and a derived field. It returns no messages,
// whose insert would hide the cost of finding the rows.
type benchUser struct {
	ID                    int64
	Email, Locale, Status string

	address string
}

func (u *benchUser) BeforeSave(*gorm.DB) error {
	u.Locale = cmp.Or(u.Locale, "en")
	return nil
}

func (u *benchUser) AfterFind(*gorm.DB) error {
	u.address = u.Email
	return nil
}

func (*benchUser) OutboxMessages(context.Context, outbox.Change) ([]outbox.Message, error) {
	return nil, nil
}

// BenchmarkUpdateDeclarers is one update of many models, which are loaded or have only their keys.
func BenchmarkUpdateDeclarers(b *testing.B) {
	for _, size := range []int{100, 1000} {
		loaded, keys := make([]benchUser, size), make([]benchUser, size)
		for i := range size {
			keys[i].ID = int64(i + 1)
			loaded[i] = benchUser{ID: keys[i].ID, Email: "ana@example.test", Locale: "de"}
		}
		b.Run(fmt.Sprint("loaded-", size), func(b *testing.B) { benchUpdate(b, loaded, loaded) })
		b.Run(fmt.Sprint("keys-", size), func(b *testing.B) { benchUpdate(b, loaded, keys) })
	}
}

func benchUpdate(b *testing.B, stored, passed []benchUser) {
	db, _ := benchStore(b)
	require.NoError(b, db.AutoMigrate(&benchUser{}))
	require.NoError(b, db.Create(stored).Error)
	models := make([]benchUser, len(passed))
	b.ReportAllocs()
	for b.Loop() {
		copy(models, passed)
		if err := db.Model(&models).Update("status", "paid").Error; err != nil {
			b.Fatal(err)
		}
	}
}
