package contract

import (
	"context"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/outboxtest"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

var deliverChecks = []check{
	{"gives the whole message", checkDelivery},
	{"gives the provider a key of its own", checkProviderKeys},
	{"keeps the provider keys of stored messages", checkStoredProviderKeys},
	{"says the same on every attempt", checkDeliveryRepeated},
	{"gives typed handlers their payload", checkHandle},
	{"keeps to its concurrency", checkConcurrency},
	{"shares the table between workers", checkWorkers},
	{"overlaps rounds of one processor", checkOverlap},
	{"reports attempts", checkOnAttempt},
	{"is not changed by its transport", checkDeliveryIsCopy},
	{"does nothing without time", checkEndedContext},
	{"can forget what is sent", checkDeleteSent},
}

func checkDelivery(t *testing.T, db *gorm.DB) {
	install(t, db, outbox.Plugin{Headers: func(context.Context) map[string]string {
		return map[string]string{"trace": "t-1", "lang": "en"}
	}})
	m := outbox.Message{
		Topic: topic, Type: "order_confirmation", Recipient: "ana@example.test", TenantID: "t1",
		IdempotencyKey: "order-7",
		Payload:        map[string]any{"order": 7}, Headers: map[string]string{"lang": "es"}, MaxAttempts: 4,
	}
	receipt := enqueue(t, db, m)[0]
	rec := outboxtest.NewRecorder(outboxtest.Accept("provider-1"))
	requireSummary(t, outbox.Summary{Claimed: 1, Sent: 1}, once(t, db, configure(rec)))

	d := rec.Deliveries()[0]
	r := record(t, db, receipt.ID)
	require.JSONEq(t, `{"order":7}`, string(d.Payload))
	require.True(t, d.EnqueuedAt.Equal(r.CreatedAt))
	require.True(t, d.DueAt.Equal(r.DueAt))
	d.Payload, d.EnqueuedAt, d.DueAt = nil, time.Time{}, time.Time{}
	require.Equal(t, outbox.Delivery{
		ID: receipt.ID, TenantID: "t1", Topic: topic, Type: "order_confirmation", Recipient: "ana@example.test",
		Headers: map[string]string{"trace": "t-1", "lang": "es"}, MessageID: receipt.MessageID,
		ProviderKey: receipt.MessageID,
		Attempt:     1, MaxAttempts: 4,
	}, d)
	requireSound(t, r)
	require.Equal(t, outbox.StatusSent, r.Status)
	require.Equal(t, "provider-1", text(r.ExternalID))
	require.Equal(t, 1, r.Attempts)

	requireSummary(t, outbox.Summary{}, once(t, db, configure(rec)))
	require.Equal(t, 1, rec.Count(), "a sent message is not sent again")
}

// checkProviderKeys delivers messages twice. Other outboxes can share the provider, with the same
// tenants and idempotency keys.
func checkProviderKeys(t *testing.T, db *gorm.DB) {
	install(t, db)
	rec := outboxtest.NewRecorder(outboxtest.Fail(errTest), outboxtest.Fail(errTest))
	receipts := enqueue(t, db, mail("one"), keyed("k", "two"))
	once(t, db, configure(rec))
	change(t, db, dueNow, receipts[0].ID, receipts[1].ID)
	once(t, db, configure(rec))
	require.Equal(t, 4, rec.Count())
	for _, d := range rec.Deliveries() {
		require.Equal(t, d.MessageID, d.ProviderKey, "unique in the world, the same on every attempt")
	}
}

// checkStoredProviderKeys delivers messages with NULL in replaces, which may have been attempted
// with the provider keys that this stored form implies.
func checkStoredProviderKeys(t *testing.T, db *gorm.DB) {
	install(t, db)
	long := strings.Repeat("k", 200)
	const none, hashed = "the message id", "a hash"
	cases := []struct{ tenant, key, want string }{
		{"", "", none},
		{"t1", "", none},
		{"t1", "order-7", "t1:order-7"},
		{"", "order-7", ":order-7"},
		{"a:b", "c", "a%3Ab:c"},
		{"t1", "pedido-ñ", hashed},
		{strings.Repeat("t", 55), long, strings.Repeat("t", 55) + ":" + long},
		{strings.Repeat("t", 56), long, hashed},
	}
	var ms []outbox.Message
	for _, c := range cases {
		ms = append(ms, outbox.Message{Topic: topic, TenantID: c.tenant, IdempotencyKey: c.key})
	}
	rec := outboxtest.NewRecorder()
	cfg := configure(rec)
	cfg.Concurrency = 1
	receipts := enqueue(t, db, ms...)
	for _, r := range receipts {
		change(t, db, values{"replaces": nil}, r.ID)
	}
	once(t, db, cfg)
	require.Equal(t, len(cases), rec.Count())
	for i, d := range rec.Deliveries() {
		switch want := cases[i].want; want {
		case none:
			require.Equal(t, receipts[i].MessageID, d.ProviderKey)
		case hashed:
			require.Regexp(t, `^[0-9a-f]{64}$`, d.ProviderKey)
		default:
			require.Equal(t, want, d.ProviderKey)
		}
	}
}

func checkDeliveryRepeated(t *testing.T, db *gorm.DB) {
	install(t, db)
	enqueue(t, db, mail("bare"), keyed("clave 7", "keyed"))
	rec := outboxtest.NewRecorder()
	for _, kind := range []string{"bare", "keyed"} {
		rec.For(outboxtest.OfType(kind), outboxtest.Fail(errTest), outboxtest.Panic("x"), outboxtest.Hang())
	}
	for attempt := 1; attempt <= 4; attempt++ {
		cfg := configure(rec) // another worker for each attempt
		cfg.Timeout = time.Second
		once(t, db, cfg)
		change(t, db, dueNow)
	}
	attempts := map[string]int{}
	first := map[string]outbox.Delivery{}
	for _, d := range rec.Deliveries() {
		attempts[d.Type]++
		require.Equal(t, attempts[d.Type], d.Attempt)
		if d.Attempt == 1 {
			first[d.Type] = d
		}
		before := d.Attempt > 2
		require.Equal(t, before, !d.UnknownSince.IsZero(), "the outcome is unknown since the panic")
		d.Attempt, d.UnknownSince = 1, time.Time{}
		require.Equal(t, first[d.Type], d, "only the attempt differs")
	}
	require.Equal(t, map[string]int{"bare": 4, "keyed": 4}, attempts)
}

func checkHandle(t *testing.T, db *gorm.DB) {
	install(t, db)
	type order struct{ ID int }
	var got []int
	handler := outbox.Handle(func(_ context.Context, o order, d outbox.Delivery) error {
		got = append(got, o.ID)
		return nil
	})
	receipts := enqueue(
		t, db, outbox.Message{Topic: topic, Payload: order{7}}, outbox.Message{Topic: topic, Payload: "no order"},
	)
	requireSummary(t, outbox.Summary{Claimed: 2, Sent: 1, Rejected: 1}, once(t, db, configure(handler)))
	require.Equal(t, []int{7}, got)
	refused := record(t, db, receipts[1].ID)
	require.Equal(t, outbox.StatusRejected, refused.Status)
	require.Equal(t, string(policy.CategoryPayload), text(refused.LastErrorCategory))
}

func checkConcurrency(t *testing.T, db *gorm.DB) {
	install(t, db)
	enqueue(t, db, mails(12)...)
	var mu sync.Mutex
	inside, most := 0, 0
	full := make(chan struct{})
	transport := outbox.TransportFunc(func(ctx context.Context, _ outbox.Delivery) (string, error) {
		mu.Lock()
		inside++
		most = max(most, inside)
		if inside == 3 && most == 3 {
			select {
			case <-full:
			default:
				close(full)
			}
		}
		mu.Unlock()
		select {
		case <-full: // three deliveries have run at the same time
		case <-ctx.Done():
		}
		mu.Lock()
		inside--
		mu.Unlock()
		return "", nil
	})
	cfg := configure(transport)
	cfg.Concurrency, cfg.Timeout = 3, 5*time.Second
	requireSummary(t, outbox.Summary{Claimed: 12, Sent: 12}, once(t, db, cfg))
	require.Equal(t, 3, most)
}

func checkWorkers(t *testing.T, db *gorm.DB) {
	install(t, db)
	enqueue(t, db, mails(200)...)
	rec := outboxtest.NewRecorder()
	cfg := configure(rec)
	cfg.BatchSize = 7
	requireEachOnce(t, rec, 200, func() *outbox.Processor { return newProcessor(t, db, cfg) })
}

func checkOverlap(t *testing.T, db *gorm.DB) {
	install(t, db)
	enqueue(t, db, mails(100)...)
	rec := outboxtest.NewRecorder()
	cfg := configure(rec)
	cfg.BatchSize = 7
	p := newProcessor(t, db, cfg)
	requireEachOnce(t, rec, 100, func() *outbox.Processor { return p })
}

// requireEachOnce runs rounds in four goroutines until no message is left, and requires that each
// message was delivered once.
func requireEachOnce(t *testing.T, rec *outboxtest.Recorder, n int, processor func() *outbox.Processor) {
	t.Helper()
	var all sync.WaitGroup
	summaries := make(chan outbox.Summary, 4*(n+1))
	for i := 0; i < 4; i++ {
		p := processor()
		all.Add(1)
		go func() {
			defer all.Done()
			for round := 0; round <= n; round++ {
				s := p.ProcessOnce(context.Background())
				summaries <- s
				if s.Claimed == 0 {
					return
				}
			}
		}()
	}
	all.Wait()
	close(summaries)
	sent := 0
	for s := range summaries {
		requireClean(t, s)
		sent += s.Sent
	}
	require.Equal(t, n, sent)
	require.Equal(t, n, rec.Count())
	require.Equal(t, 1, rec.Concurrent())
	seen := map[int64]bool{}
	for _, d := range rec.Deliveries() {
		require.False(t, seen[d.ID], "delivered twice")
		seen[d.ID] = true
		require.Equal(t, 1, d.Attempt)
	}
}

// onAttempt returns an event hook that calls f for each attempt.
func onAttempt(f func(outbox.Attempt)) func(context.Context, outbox.Event) {
	return func(_ context.Context, e outbox.Event) {
		if e.Kind == outbox.EventAttempted {
			f(*e.Attempt)
		}
	}
}

func checkOnAttempt(t *testing.T, db *gorm.DB) {
	install(t, db)
	enqueue(t, db, mail("sent"), mail("retried"), mail("rejected"), mail("panic"))
	refusal := &policy.Failure{Category: policy.CategoryNumber, Code: "131026", Err: errTest}
	rec := outboxtest.NewRecorder().For(outboxtest.OfType("retried"), outboxtest.Fail(errTest)).For(
		outboxtest.OfType("rejected"), outboxtest.Fail(refusal),
	).
		For(outboxtest.OfType("panic"), outboxtest.Panic(errTest))
	var mu sync.Mutex
	attempts := map[string]outbox.Attempt{}
	cfg := configure(rec)
	cfg.OnEvent = onAttempt(func(a outbox.Attempt) {
		mu.Lock()
		attempts[a.Delivery.Type] = a
		mu.Unlock()
		panic("a panic of the hook")
	})
	requireSummary(t, outbox.Summary{Claimed: 4, Sent: 1, Retried: 2, Rejected: 1}, once(t, db, cfg))

	require.Equal(t, outbox.StatusSent, attempts["sent"].Status)
	require.NoError(t, attempts["sent"].Err)
	require.Equal(t, outbox.StatusPending, attempts["retried"].Status)
	require.ErrorIs(t, attempts["retried"].Err, errTest, "the raw error")
	require.InDelta(t, 10*time.Second, attempts["retried"].RetryIn, float64(time.Second))
	require.Equal(t, outbox.StatusRejected, attempts["rejected"].Status)
	require.Equal(t, policy.CategoryNumber, attempts["rejected"].Category)
	require.Equal(t, "131026", attempts["rejected"].Code)
	require.ErrorIs(t, attempts["panic"].Err, errTest, "the value of the panic")
	for _, d := range rec.Deliveries() {
		require.Equal(t, d, attempts[d.Type].Delivery)
	}
}

func checkDeliveryIsCopy(t *testing.T, db *gorm.DB) {
	install(t, db)
	m := mail("one")
	m.Headers = map[string]string{"lang": "es"}
	enqueue(t, db, m)
	spoil := outboxtest.Do(func(_ context.Context, d outbox.Delivery) (string, error) {
		d.Headers["lang"] = "spoilt"
		d.Payload[0] = '!'
		return "", errTest
	})
	var reported outbox.Delivery
	rec := outboxtest.NewRecorder(spoil)
	cfg := configure(rec)
	cfg.OnEvent = onAttempt(func(a outbox.Attempt) { reported = a.Delivery })
	once(t, db, cfg)
	change(t, db, dueNow)
	require.Equal(t, rec.Deliveries()[0], reported, "the delivery in the event")
	once(t, db, cfg)
	require.Equal(t, rec.Deliveries()[0].Headers, rec.Deliveries()[1].Headers)
	require.Equal(t, rec.Deliveries()[0].Payload, rec.Deliveries()[1].Payload)
}

func checkEndedContext(t *testing.T, db *gorm.DB) {
	install(t, db)
	enqueue(t, db, mails(3)...)
	before := records(t, db)
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	rec := outboxtest.NewRecorder()
	p := newProcessor(t, db, configure(rec))
	requireSummary(t, outbox.Summary{}, p.ProcessOnce(ctx))
	require.NoError(t, p.Run(ctx))
	require.Zero(t, rec.Count())
	require.Equal(t, before, records(t, db))
}

func checkDeleteSent(t *testing.T, db *gorm.DB) {
	install(t, db, outbox.Plugin{DeleteSent: true})
	receipts := enqueue(t, db, mail("sent"), mail("retried"), mail("rejected"), keyed("k", "sent"))
	rec := outboxtest.NewRecorder().For(outboxtest.OfType("retried"), outboxtest.Fail(errTest)).For(
		outboxtest.OfType("rejected"), outboxtest.Refuse("rejected", ""),
	)
	requireSummary(t, outbox.Summary{Claimed: 4, Sent: 2, Retried: 1, Rejected: 1}, once(t, db, configure(rec)))
	left := records(t, db)
	require.Equal(t, []int64{receipts[1].ID, receipts[2].ID}, []int64{left[0].ID, left[1].ID})
	require.True(t, enqueue(t, db, keyed("k", "again"))[0].New, "the key is free again")
}
