package examples

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/internal/testnet"
	"github.com/gorm-outbox/outbox/outboxtest"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

// onEmail returns a configuration with one topic, email.
func onEmail(topic outbox.TopicConfig) outbox.ProcessorConfig {
	return outbox.ProcessorConfig{Topics: map[string]outbox.TopicConfig{"email": topic}}
}

func emailProcessor(t *testing.T, db *gorm.DB, topic outbox.TopicConfig) *outbox.Processor {
	processor, err := outbox.NewProcessor(db, onEmail(topic))
	require.NoError(t, err)
	return processor
}

// enqueueEmails enqueues n emails of a tenant.
func enqueueEmails(t *testing.T, db *gorm.DB, n int, tenant string) {
	rig.Enqueue(t, db, slices.Repeat([]outbox.Message{{Topic: "email", TenantID: tenant}}, n)...)
}

func TestCheatSheet_Service(t *testing.T) {
	db, ctx, mailer := openCheatSheet(t), t.Context(), outboxtest.NewRecorder()
	func() {
		processor, err := outbox.NewProcessor(db, outbox.ProcessorConfig{
			Topics:      map[string]outbox.TopicConfig{"email": {Transport: mailer}},
			StopTimeout: 7 * time.Second, // three seconds below the platform's grace period
		})
		check(err)
		stop := processor.Start(ctx) // ctx from signal.NotifyContext
		defer stop()

		require.NoError(t, confirmOrder(ctx, db, acmeOrder))
		mailer.WaitFor(t, 1)
	}()
	require.Equal(t, "sent", rig.Scalar[string](t, db, "SELECT status FROM outbox WHERE topic = 'email'"))
	require.Equal(t, "pending", rig.Scalar[string](t, db, "SELECT status FROM outbox WHERE topic = 'orders'"))
}

func runJob(ctx context.Context, processor *outbox.Processor) error {
	ctx, cancel := context.WithTimeout(ctx, 4*time.Minute)
	defer cancel()
	return processor.ProcessAll(ctx).Err() // reports database errors, not failed messages
}

func TestCheatSheet_Scheduler(t *testing.T) {
	db, mailer := openCheatSheet(t), outboxtest.NewRecorder(outboxtest.Fail(io.EOF))
	processor := emailProcessor(t, db, outbox.TopicConfig{Transport: mailer})
	enqueueEmails(t, db, 3, "")
	require.NoError(t, runJob(t.Context(), processor), "a failed message is not an error")
	require.Equal(t, 2, rig.Scalar[int](t, db, "SELECT count(*) FROM outbox WHERE status = 'sent'"))

	pool, err := db.DB()
	require.NoError(t, err)
	require.NoError(t, pool.Close())
	require.Error(t, runJob(t.Context(), processor))
}

// Gateway is the transport of docs/cheatsheet.md.
type Gateway struct{ URL string }

func (g Gateway) Send(ctx context.Context, d outbox.Delivery) (providerID string, err error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, g.URL, bytes.NewReader(d.Payload))
	if err != nil {
		return "", err
	}
	req.GetBody = nil // or net/http could repeat a request that the provider has read
	req.Header.Set("Content-Type", "application/json")
	req.Header.Set("Idempotency-Key", d.ProviderKey) // the same for every attempt
	client := http.Client{CheckRedirect: func(*http.Request, []*http.Request) error {
		return errors.New("redirected") // or a login page could count as sent
	}}
	resp, err := client.Do(req)
	if err != nil {
		var op *net.OpError
		failure := policy.FailureOf(err)
		failure.OutcomeUnknown = !errors.As(err, &op) || op.Op != "dial"
		return "", failure
	}
	defer resp.Body.Close()
	return resp.Header.Get("Message-Id"), classify(resp.StatusCode)
}

func classify(status int) error {
	failure := policy.Failure{Code: strconv.Itoa(status)} // retried, but not an outage
	switch {
	case status < 300:
		return nil
	case status == http.StatusUnauthorized:
		failure.Category = policy.CategoryCredentials
	case status == http.StatusPaymentRequired:
		failure.Category = policy.CategoryBilling
	case status == http.StatusUnprocessableEntity: // rejected without a retry
		failure.Category = policy.CategoryRejected
	case status == http.StatusTooManyRequests: // the whole topic waits
		failure.Category, failure.RetryAfter = policy.CategoryRateLimited, time.Minute
	case status >= 500:
		failure.Category, failure.OutcomeUnknown = policy.CategoryNetwork, true
	}
	return failure
}

// startGateway starts a provider that reads each request before it responds.
func startGateway(t *testing.T, respond http.HandlerFunc) Gateway {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		respond(w, r)
	}))
	t.Cleanup(server.Close)
	return Gateway{URL: server.URL}
}

func respondWith(status int) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(status) }
}

// breakOff writes text in place of a response, and closes the connection.
func breakOff(t *testing.T, text string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		conn, _, err := http.NewResponseController(w).Hijack()
		if assert.NoError(t, err) {
			_, _ = io.WriteString(conn, text)
			_ = conn.Close()
		}
	}
}

func TestCheatSheet_TransportReportsEachOutcome(t *testing.T) {
	toLogin := http.RedirectHandler(startGateway(t, respondWith(http.StatusOK)).URL, http.StatusFound)
	for name, c := range map[string]struct {
		gateway Gateway
		status  outbox.Status
		unknown bool
	}{
		"accepted":        {startGateway(t, respondWith(202)), outbox.StatusSent, false},
		"invalid":         {startGateway(t, respondWith(422)), outbox.StatusRejected, false},
		"wrong token":     {startGateway(t, respondWith(401)), outbox.StatusPending, false},
		"failed dial":     {Gateway{"http://" + testnet.Refusing(t)}, outbox.StatusPending, false},
		"gateway timeout": {startGateway(t, respondWith(504)), outbox.StatusPending, true},
		"no response":     {startGateway(t, breakOff(t, "")), outbox.StatusPending, true},
		"broken response": {startGateway(t, breakOff(t, "paid\r\n\r\n")), outbox.StatusPending, true},
		"redirect":        {startGateway(t, toLogin.ServeHTTP), outbox.StatusPending, true},
	} {
		for _, atMostOnce := range []bool{false, true} {
			db, want := openCheatSheet(t), c.status
			if atMostOnce && c.unknown {
				want = outbox.StatusFailed
			}
			enqueueEmails(t, db, 1, "")
			outboxtest.DrainWith(t, db, onEmail(outbox.TopicConfig{Transport: c.gateway, AtMostOnce: atMostOnce}))
			record := rig.Records(t, db)[0]
			assert.Equal(t, want, record.Status, "%s, AtMostOnce: %t", name, atMostOnce)
			assert.Equal(t, c.unknown, record.UnknownSince != nil, "%s, AtMostOnce: %t", name, atMostOnce)
		}
	}
}

// net/http repeats a request only on a connection that it has used before.
func TestCheatSheet_TransportRepeatsOnlyWhenItIsRetried(t *testing.T) {
	keys := make(chan string, 10)
	var requests atomic.Int64
	gateway := startGateway(t, func(w http.ResponseWriter, r *http.Request) {
		keys <- r.Header.Get("Idempotency-Key")
		w.Header().Set("Message-Id", "provider-1")
		if requests.Add(1) == 2 {
			breakOff(t, "")(w, r)
		}
	})
	db := openCheatSheet(t)
	enqueueEmails(t, db, 1, "")
	require.Equal(t, 1, drainTopic(t, db, "email", gateway).Sent)
	enqueueEmails(t, db, 1, "")
	require.Equal(t, 1, drainTopic(t, db, "email", gateway).Retried)
	require.Len(t, keys, 2)

	outboxtest.Elapse(t, db, time.Minute)
	require.Equal(t, 1, drainTopic(t, db, "email", gateway).Sent)
	records := rig.Records(t, db)
	require.Equal(t, []string{records[0].MessageID, records[1].MessageID, records[1].MessageID},
		[]string{<-keys, <-keys, <-keys})
	require.Equal(t, new("provider-1"), records[1].ExternalID)
}

// awaitHold waits until the whole topic email is held for a reason.
func awaitHold(t *testing.T, db *gorm.DB, reason policy.HoldReason) {
	t.Helper()
	rig.Await(t, "the topic is held", func() bool {
		lanes, err := outbox.Lanes(db)
		require.NoError(t, err)
		return len(lanes) == 1 && lanes[0].Lane == outbox.Lane{Topic: "email"} && lanes[0].Reason == reason
	})
}

func TestCheatSheet_Throttling(t *testing.T) {
	db := openCheatSheet(t)
	enqueueEmails(t, db, 1, "acme")
	drainTopic(t, db, "email", startGateway(t, respondWith(http.StatusTooManyRequests)))
	awaitHold(t, db, "rate_limited")
	outboxtest.Elapse(t, db, 2*time.Minute)
	require.Len(t, delivered(t, db, "email"), 1)
}

// allowedSince returns how many messages a rate with the default burst can have let through.
func allowedSince(start time.Time, perSecond float64) int {
	return int(math.Ceil(perSecond/10 + perSecond*time.Since(start).Seconds()))
}

func TestCheatSheet_RateAndBreaker(t *testing.T) {
	db := openCheatSheet(t)
	topic := outbox.TopicConfig{Transport: &rig.Mailbox{}}

	topic.Rate = policy.Rate{PerSecond: 100}
	topic.Breaker = policy.Breaker{Failures: 5}

	enqueueEmails(t, db, 500, "")
	start, sent := time.Now(), 0
	for range 3 {
		sent += emailProcessor(t, db, topic).ProcessOnce(t.Context()).Sent
	}
	require.Positive(t, sent)
	require.LessOrEqual(t, sent, allowedSince(start, 100), "the processors share the rate")

	topic.Transport = Gateway{"http://" + testnet.Refusing(t)}
	enqueueEmails(t, db, 10, "") // in case all others have been sent
	defer emailProcessor(t, db, topic).Start(t.Context())()
	awaitHold(t, db, "breaker_open")
}

func TestCheatSheet_WhichPlainErrorsOpenTheBreaker(t *testing.T) {
	for err, want := range map[error]policy.ProviderState{
		fmt.Errorf("status %d", http.StatusServiceUnavailable):        "",
		fmt.Errorf("send: %w", &net.OpError{Op: "dial", Err: io.EOF}): policy.ProviderFails,
		fmt.Errorf("send: %w", context.DeadlineExceeded):              policy.ProviderFails,
	} {
		assert.Equal(t, want, policy.AnswerOf(err).Provider, err)
	}
}

func TestCheatSheet_Tenants(t *testing.T) {
	var plugin outbox.Plugin
	mailer := outboxtest.NewRecorder()
	topic := outbox.TopicConfig{Transport: mailer}

	plugin.Fair = true // every tenant gets a share of the topic
	topic.Rate = policy.Rate{PerSecond: 10, PerTenant: true}

	db := openCheatSheet(t, plugin)
	enqueueEmails(t, db, 500, "acme")
	enqueueEmails(t, db, 5, "globex")
	cfg := onEmail(topic)
	cfg.BatchSize = 10
	processor, err := outbox.NewProcessor(db, cfg)
	require.NoError(t, err)
	start, sent := time.Now(), map[string]int{}
	require.NoError(t, processor.ProcessOnce(t.Context()).Err())
	for _, d := range mailer.Deliveries() {
		sent[d.TenantID]++
	}
	require.Positive(t, sent["globex"], "it does not wait behind the backlog")
	require.LessOrEqual(t, sent["acme"], allowedSince(start, 10))
}

func TestCheatSheet_OptOutAndQuietHours(t *testing.T) {
	db, hour := openCheatSheet(t), 3
	timeZone := func(context.Context, outbox.Delivery) (*time.Location, error) {
		return time.FixedZone("test", (hour-time.Now().UTC().Hour())*3600), nil
	}
	optOutReason := func(_ context.Context, d outbox.Delivery) (string, error) {
		return map[string]string{"globex": "unsubscribed"}[d.TenantID], nil
	}
	topic := outbox.TopicConfig{Transport: &rig.Mailbox{}}

	quiet, err := outbox.QuietHours(timeZone, "22:00", "08:00")
	check(err)
	topic.Before = outbox.Chain(outbox.Suppress(optOutReason), quiet)

	enqueueEmails(t, db, 1, "acme")
	enqueueEmails(t, db, 1, "globex")
	require.Equal(t, outbox.Summary{Claimed: 2, Suppressed: 1, Held: 1},
		rig.Counts(outboxtest.DrainWith(t, db, onEmail(topic))))
	hour = 9
	outboxtest.Elapse(t, db, 6*time.Hour)
	require.Equal(t, outbox.Summary{Claimed: 1, Sent: 1}, rig.Counts(outboxtest.DrainWith(t, db, onEmail(topic))))
}

func TestCheatSheet_Defaults(t *testing.T) {
	var timeout time.Duration
	rig.Bubble(t, func(t *testing.T, r *rig.Rig) { // whose clock stands still
		r.Enqueue(1, rig.Mail("welcome"))
		rig.Drain(t, r.DB, outbox.TransportFunc(func(ctx context.Context, _ outbox.Delivery) (string, error) {
			deadline, _ := ctx.Deadline()
			timeout = time.Until(deadline)
			return "", nil
		}))
	})
	attempts, backoff := outbox.DefaultMaxAttempts, policy.Backoff{}.WithDefaults()
	var shortest time.Duration
	for attempt := range attempts - 1 {
		shortest += backoff.Delay(attempt, 0)
	}
	require.GreaterOrEqual(t, shortest, 30*time.Hour)
	require.EqualValues(t, 2, backoff.Factor)

	page := read(t, "../../docs/cheatsheet.md")
	for _, row := range []string{
		fmt.Sprintf("| `MaxAttempts` | %d, which lasts at least 30 hours |", attempts),
		fmt.Sprintf("| `Backoff` | %v seconds, doubling up to %v hours |", backoff.Base.Seconds(), backoff.Max.Hours()),
		fmt.Sprintf("| `Timeout` of an attempt | %v seconds |", timeout.Seconds()),
		fmt.Sprintf("| `Lease`, the wait after a crash | %v minutes |", outbox.DefaultLease.Minutes()),
		fmt.Sprintf("| `Concurrency` | %d |", outbox.DefaultConcurrency),
		fmt.Sprintf("| `PollInterval` | %v second |", outbox.DefaultPollInterval.Seconds()),
		fmt.Sprintf("| `MaxPayload` | %d KiB |", outbox.DefaultMaxPayload>>10),
	} {
		require.Contains(t, page, row)
	}
}
