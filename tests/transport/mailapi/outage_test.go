package mailapi

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/gorm-outbox/outbox/tests/internal/virtual"
	"github.com/gorm-outbox/outbox/transports/email"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

var (
	unavailable = respond(503, "Service Unavailable")
	withBreaker = outbox.TopicConfig{Breaker: policy.Breaker{Failures: 5}}
	customer    = regexp.MustCompile(`customer\d+@example\.test`)
)

// simulated is an API without sockets, which can therefore run in virtual time.
type simulated struct {
	mu      sync.Mutex
	handler http.HandlerFunc
	got     map[string]int // the requests for each recipient
}

func (s *simulated) RoundTrip(r *http.Request) (*http.Response, error) {
	body, err := io.ReadAll(r.Body)
	if err != nil {
		return nil, err
	}
	s.mu.Lock()
	s.got[string(customer.Find(body))]++
	handler := s.handler
	s.mu.Unlock()
	rig.Pass(100 * time.Millisecond)
	w := httptest.NewRecorder()
	handler(w, r)
	if err := r.Context().Err(); err != nil {
		return nil, err
	}
	return w.Result(), nil
}

func (s *simulated) behave(handler http.HandlerFunc) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.handler = handler
}

func (s *simulated) requestsFor(r outbox.Record) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.got[fmt.Sprintf("customer%d@example.test", r.ID)]
}

func (a api) simulate(t *testing.T) (*simulated, email.Sender) {
	s := &simulated{handler: a.accept, got: map[string]int{}}
	return s, a.sender(t, settings{url: "https://api.invalid", client: &http.Client{Transport: s}})
}

// shop runs a processor that sends through SES, with Postmark as the second sender.
type shop struct {
	t             *testing.T
	db            *gorm.DB
	first, second *simulated
	enqueued      int
}

// inShop runs test in virtual time. Every email has the content m.
func inShop(t *testing.T, topic outbox.TopicConfig, m email.Message, test func(*testing.T, *shop)) {
	t.Parallel()
	dsn := virtual.Create(t, "postgres")
	synctest.Test(t, func(t *testing.T) {
		db, _ := virtual.Open(t, "postgres", dsn, outbox.Plugin{}).Connect(outbox.Plugin{})
		first, viaSES := sesAPI.simulate(t)
		second, viaPostmark := postmarkAPI.simulate(t)
		topic.Transport = newTransport(t, email.Fallback(viaSES, viaPostmark), m)
		processor, err := outbox.NewProcessor(db, outbox.ProcessorConfig{
			Topics: map[string]outbox.TopicConfig{"email": topic}, Logger: slog.New(slog.DiscardHandler),
			PollInterval: 10 * time.Second, // an idle hour would otherwise cost seconds of real time
		})
		require.NoError(t, err)
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		running.Go(func() { processor.Run(ctx) })
		defer running.Wait()
		defer cancel()
		test(t, &shop{t: t, db: db, first: first, second: second})
	})
}

// enqueue enqueues n emails at once. The number of each customer is the ID of the record.
func (s *shop) enqueue(n int) {
	var ms []outbox.Message
	for range n {
		s.enqueued++
		ms = append(ms, outbox.Message{
			Topic: "email", Type: "order", Recipient: fmt.Sprintf("customer%d@example.test", s.enqueued),
		})
	}
	rig.Enqueue(s.t, s.db, ms...)
}

// trade enqueues an email every 30 seconds for the duration d, and returns all records.
func (s *shop) trade(d time.Duration) []outbox.Record {
	for range d / (30 * time.Second) {
		s.enqueue(1)
		rig.Pass(30 * time.Second)
	}
	return rig.Records(s.t, s.db)
}

// sentWithin counts the emails that were sent in time, and requires that none went to both APIs.
func (s *shop) sentWithin(d time.Duration) (n int) {
	for _, r := range rig.Records(s.t, s.db) {
		require.False(s.t, s.first.requestsFor(r) > 0 && s.second.requestsFor(r) > 0, "record %d", r.ID)
		if r.SentAt != nil && r.SentAt.Sub(r.CreatedAt) <= d {
			require.Equal(s.t, 1, s.second.requestsFor(r))
			n++
		}
	}
	s.t.Logf("%d of %d emails were sent within %v", n, s.enqueued, d)
	return n
}

// inEachOutage runs test for each setting and each way in which the first API can be down.
func inEachOutage(t *testing.T, test func(*testing.T, *shop)) {
	for setting, topic := range map[string]outbox.TopicConfig{
		"default": {}, "breaker": withBreaker, "AtMostOnce": {AtMostOnce: true},
	} {
		for kind, handler := range map[string]http.HandlerFunc{"503": unavailable, "no response": hang} {
			t.Run(setting+"/"+kind, func(t *testing.T) {
				inShop(t, topic, plain, func(t *testing.T, s *shop) {
					s.first.behave(handler)
					test(t, s)
				})
			})
		}
	}
}

func TestFallbackGetsThroughAnOutageOfAnHour(t *testing.T) {
	inEachOutage(t, func(t *testing.T, s *shop) {
		s.trade(time.Hour)
		require.GreaterOrEqual(t, s.sentWithin(2*time.Minute), 112)

		s.first.behave(sesAPI.accept)
		records := s.trade(17 * time.Minute)
		require.Equal(t, 1, s.first.requestsFor(records[len(records)-1]), "the first is used again")
	})
}

func TestFallbackSendsABacklogDuringAnOutage(t *testing.T) {
	inEachOutage(t, func(t *testing.T, s *shop) {
		s.enqueue(300)
		rig.Pass(2 * time.Minute)
		require.GreaterOrEqual(t, s.sentWithin(2*time.Minute), 270)
	})
}

func TestAMailingReturnsToTheFirstAfterASecondOf503s(t *testing.T) {
	inShop(t, outbox.TopicConfig{}, plain, func(t *testing.T, s *shop) {
		recovers := sync.OnceValue(func() time.Time { return time.Now().Add(time.Second) })
		s.first.behave(func(w http.ResponseWriter, r *http.Request) {
			if time.Now().Before(recovers()) {
				unavailable(w, r)
			} else {
				sesAPI.accept(w, r)
			}
		})
		s.enqueue(1000)
		rig.Pass(5 * time.Minute)
		var switched int
		for _, r := range rig.Records(t, s.db) {
			require.Equal(t, outbox.StatusSent, r.Status)
			switched += s.second.requestsFor(r)
		}
		t.Logf("%d emails went to the second sender", switched)
		require.GreaterOrEqual(t, switched, 127)
		require.LessOrEqual(t, switched, 536)
	})
}

func TestTiedEmailsOutlastAnOutageOnlyWithABreaker(t *testing.T) {
	for name, breaker := range map[string]policy.Breaker{"breaker": {Failures: 5}, "none": {}} {
		t.Run(name, func(t *testing.T) {
			inShop(t, outbox.TopicConfig{Breaker: breaker}, plain, func(t *testing.T, s *shop) {
				s.first.behave(unavailable)
				for i := range 120 {
					rig.Enqueue(t, s.db, outbox.Message{
						Topic: "email", Type: "order", MaxAttempts: 5,
						Recipient: fmt.Sprintf("customer%d@example.test", i+1),
					})
					rig.Pass(30 * time.Second)
				}
				s.first.behave(sesAPI.accept)
				rig.Pass(time.Hour)
				var failed int
				for _, r := range rig.Records(t, s.db) {
					require.True(t, r.Status.Terminal(), "record %d", r.ID)
					require.False(t, s.first.requestsFor(r) > 0 && s.second.requestsFor(r) > 0)
					if r.Status != outbox.StatusSent {
						require.Equal(t, 5, s.first.requestsFor(r))
						failed++
					}
				}
				require.Equal(t, name == "none", failed > 0, "%d of 120 have failed", failed)
			})
		})
	}
}

func TestTiedEmailsWaitNoLongerThanTheBackoffAllows(t *testing.T) {
	topic := outbox.TopicConfig{Breaker: policy.Breaker{Failures: 10}, Backoff: policy.Backoff{Max: time.Minute}}
	inShop(t, topic, plain, func(t *testing.T, s *shop) {
		s.first.behave(unavailable)
		s.trade(10 * time.Minute)
		s.first.behave(sesAPI.accept)
		rig.Pass(90 * time.Second)
		for _, r := range rig.Records(t, s.db) {
			require.Equal(t, outbox.StatusSent, r.Status)
		}
	})
}

func TestTheProbesOfAMailingDoNotOpenTheBreaker(t *testing.T) {
	inShop(t, outbox.TopicConfig{Breaker: policy.Breaker{Failures: 3}}, plain, func(t *testing.T, s *shop) {
		s.first.behave(hang)
		s.trade(15 * time.Minute)
		s.enqueue(600)
		for range 12 {
			rig.Pass(10 * time.Second)
			held, err := outbox.Lanes(s.db)
			require.NoError(t, err)
			require.Empty(t, held)
		}
	})
}

func TestTheBreakerOpensIfBothSendersFail(t *testing.T) {
	for name, handler := range map[string]http.HandlerFunc{
		"wrong token": postmarkSays(401, 10, "Bad or missing API token"), "502": respond(502, "Bad Gateway"),
	} {
		t.Run(name, func(t *testing.T) {
			inShop(t, withBreaker, plain, func(t *testing.T, s *shop) {
				s.first.behave(unavailable)
				s.trade(5 * time.Minute)
				s.second.behave(handler)
				var untried int
				for _, r := range s.trade(20 * time.Minute) {
					if s.first.requestsFor(r)+s.second.requestsFor(r) == 0 {
						untried++
					}
				}
				require.GreaterOrEqual(t, untried, 25, "of 40")
			})
		})
	}
}

func TestAnEmailThatIsTiedToAnExhaustedQuotaHoldsUpNoOther(t *testing.T) {
	inShop(t, withBreaker, plain, func(t *testing.T, s *shop) {
		s.first.behave(unavailable)
		s.enqueue(1)
		rig.Pass(15 * time.Second)
		s.first.behave(sesSays(429, "TooManyRequestsException", "Daily message quota exceeded."))
		records := s.trade(5 * time.Minute)
		for _, r := range records[1:] {
			require.Equal(t, outbox.StatusSent, r.Status)
		}
		require.Equal(t, 2, s.first.requestsFor(records[0]))
		require.EqualValues(t, 1, records[0].Attempts)

		s.first.behave(sesAPI.accept)
		rig.Pass(time.Hour)
		require.Equal(t, outbox.StatusSent, rig.Records(t, s.db)[0].Status)
		require.Zero(t, s.second.requestsFor(records[0]))
	})
}

func TestAnEmailThatPostmarkCannotTakeWaitsForSES(t *testing.T) {
	long := email.Message{Subject: strings.Repeat("long ", 401), Text: "Thanks"}
	inShop(t, outbox.TopicConfig{AtMostOnce: true}, long, func(t *testing.T, s *shop) {
		s.first.behave(sesSays(400, "SendingPausedException", "paused"))
		waiting := s.trade(30 * time.Second)[0]
		require.Equal(t, "credentials/SendingPausedException", lastError(waiting))

		s.first.behave(sesAPI.accept)
		rig.Pass(2 * time.Minute)
		require.Equal(t, outbox.StatusSent, rig.Records(t, s.db)[0].Status)
		require.Zero(t, s.second.requestsFor(waiting))
	})
}

func TestTheGuideSetsUpASecondProvider(t *testing.T) {
	first, viaPostmark := postmarkAPI.start(t, unavailable)
	second, viaSES := sesAPI.start(t, sesAPI.accept)
	render := func(context.Context, outbox.Delivery) (email.Message, error) { return plain, nil }
	transport, err := email.New(email.Config{
		From: "hello@shop.example", Render: render, Sender: email.Fallback(viaPostmark, viaSES),
	})
	require.NoError(t, err)
	a := newApp(t, outbox.TopicConfig{Transport: transport, Backoff: policy.Backoff{Base: time.Hour}})
	for i := range 10 {
		require.Equal(t, i >= 3, a.deliver(t.Context(), recipient).Status == outbox.StatusSent)
	}
	require.Len(t, first.requests(), 3)
	require.Len(t, second.requests(), 7)
}
