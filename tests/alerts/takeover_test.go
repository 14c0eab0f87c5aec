package alerts

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/internal/testbin"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/gorm-outbox/outbox/tests/internal/virtual"
	"github.com/gorm-outbox/outbox/transports/email"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

var (
	takeoverBreaker = policy.Breaker{Failures: 10}
	unknownOutcome  = &policy.Failure{Category: policy.CategoryNetwork, Code: "503", OutcomeUnknown: true}
)

// openWithFallback starts a shop without messages, whose provider is the first sender of an
// email.Fallback. The second accepts everything.
func (s *shop) openWithFallback(t *testing.T, c outbox.TopicConfig) {
	s.t, s.db = t, virtual.Open(t, "postgres", s.dsn, outbox.Plugin{})
	s.samples.began, s.samples.series = time.Now(), map[string][]string{}
	s.operator, _ = s.db.Connect(outbox.Plugin{})
	first := email.SenderFunc(func(ctx context.Context, e email.Email) (string, error) {
		return s.send(ctx, outbox.Delivery{Recipient: e.To.Address, Attempt: e.Attempt})
	})
	second := email.SenderFunc(func(context.Context, email.Email) (string, error) { return "", nil })
	var err error
	c.Transport, err = email.New(email.Config{
		From: "hello@shop.invalid", Sender: email.Fallback(first, second),
		Render: func(context.Context, outbox.Delivery) (email.Message, error) {
			return email.Message{Subject: "Your order", Text: "Thank you"}, nil
		},
	})
	require.NoError(t, err)
	s.worker = s.start("worker", true)
	processor, err := outbox.NewProcessor(s.worker.db, outbox.ProcessorConfig{
		Topics: map[string]outbox.TopicConfig{topic: c}, PollInterval: 10 * time.Second,
		Logger: slog.New(slog.DiscardHandler),
	})
	require.NoError(t, err)
	(&rig.Rig{TB: t}).Start(processor)
}

// mail enqueues n emails like m.
func (s *shop) mail(n int, m outbox.Message) {
	for range n {
		s.enqueued++
		m.Topic, m.Recipient = topic, fmt.Sprintf("customer-%d@shop.invalid", s.enqueued)
		rig.Enqueue(s.t, s.operator, m)
	}
}

// takeoverBlock returns the guide's code for a takeover in a language.
func takeoverBlock(t *testing.T, language string) string {
	block := regexp.MustCompile("(?s)## Emails that wait during a takeover\n.*?```" + language + "\n(.*?)```")
	found := block.FindStringSubmatch(read(t, "../../docs/email-fallback.md"))
	require.NotNil(t, found, language)
	return found[1]
}

// checkTakeover runs the guide's check, by the clock that the last call of shop.outbox has set.
func checkTakeover(t *testing.T, dsn string) (output string, passed bool) {
	program, err := command()
	require.NoError(t, err)
	jq, err := testbin.Find("jq")
	require.NoError(t, err)
	cmd := exec.Command("sh", "-c", takeoverBlock(t, "sh"))
	cmd.Env = []string{
		"GORACE=atexit_sleep_ms=0",
		"PATH=" + filepath.Dir(program) + ":" + filepath.Dir(jq) + ":" + os.Getenv("PATH"),
		"DATABASE_URL=" + regexp.MustCompile(`search_path=\w+`).ReplaceAllString(dsn, "$0,pg_catalog"),
	}
	printed, err := cmd.CombinedOutput()
	return string(printed), err == nil
}

// requireWaiting requires that "stats --check" passes, and that the guide's check fails only if
// emails are waiting. It returns the same expectation for the guide's expression.
func (s *shop) requireWaiting(waiting bool) expectation {
	s.t.Helper()
	s.run("stats --check --reports")
	output, passed := checkTakeover(s.t, s.dsn)
	require.Equal(s.t, fmt.Sprintln(!waiting), output)
	require.Equal(s.t, !waiting, passed)
	e := expectation{
		query:  `label_replace(count(` + takeoverBlock(s.t, "promql") + `), "alertname", "Waiting", "", "")`,
		minute: s.samples.minute(),
	}
	if waiting {
		e.alert = "Waiting"
	}
	return e
}

func TestOnlyTheGuidesChecksSeeATakeover(t *testing.T) {
	rig.Long(t, "promtool, jq and a build of the command")
	_, err := command()
	require.NoError(t, err)
	for name, breaker := range map[string]policy.Breaker{"a breaker": takeoverBreaker, "no breaker": {}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := &shop{dsn: virtual.Create(t, "postgres")}
			var expected []expectation
			synctest.Test(t, func(t *testing.T) {
				after := func(minutes int, waiting bool) {
					t.Helper()
					s.pass(minutes)
					expected = append(expected, s.requireWaiting(waiting))
				}
				s.openWithFallback(t, outbox.TopicConfig{Breaker: breaker, Backoff: policy.Backoff{Max: 5 * time.Minute}})
				after(1, false) // the outbox is empty
				s.everyMinute = func() { s.mail(3, outbox.Message{}) }
				after(17, false) // the topic is healthy
				s.respond(func(outbox.Delivery) error { return unknownOutcome })
				after(14, false)
				after(2, true)
				after(15, true)
				s.repair()
				after(7, false)
				expected = append(expected,
					expectation{query: `max_over_time(ALERTS{alertstate="firing"}[1d])`, minute: s.samples.minute()})
			})
			s.samples.evaluate(t, expected...)
		})
	}
}

func TestABreakerHidesTheRetriesOfATakeoverFromTheCheck(t *testing.T) {
	rig.Long(t, "a build of the command")
	for breaker, want := range map[policy.Breaker]int{takeoverBreaker: 0, {}: 4} {
		s := &shop{dsn: virtual.Create(t, "postgres")}
		synctest.Test(t, func(t *testing.T) {
			s.openWithFallback(t, outbox.TopicConfig{Breaker: breaker, Backoff: policy.Backoff{Max: time.Minute}, Concurrency: 1})
			s.respond(func(outbox.Delivery) error { return unknownOutcome })
			s.mail(4, outbox.Message{MaxAttempts: 100}) // the fourth switches
			rig.Pass(20 * time.Minute)
			output, code := s.outbox("stats --check")
			require.Equal(t, want, code, output)
		})
	}
}

func TestTheCheckForATakeoverFailsIfStatsDoes(t *testing.T) {
	rig.Long(t, "jq and a build of the command")
	output, passed := checkTakeover(t, virtual.Create(t, "postgres")) // it has no outbox
	require.False(t, passed)
	require.Contains(t, output, "migrate")
}

func TestOnlyExpiryLimitsTheCopiesOfATakeover(t *testing.T) {
	for name, c := range map[string]struct {
		backoff  policy.Backoff
		lifetime time.Duration
		calls    float64 // for one email in an hour
		status   outbox.Status
	}{
		"the defaults":    {policy.Backoff{}, 24 * time.Hour, 8, outbox.StatusPending},
		"Base and Factor": {policy.Backoff{Base: 20 * time.Second, Factor: 1}, 24 * time.Hour, 8, outbox.StatusPending},
		"a short Max":     {policy.Backoff{Max: time.Minute}, 24 * time.Hour, 52, outbox.StatusPending},
		"an expiry":       {policy.Backoff{Max: time.Minute}, 10 * time.Minute, 10, outbox.StatusExpired},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := &shop{dsn: virtual.Create(t, "postgres")}
			synctest.Test(t, func(t *testing.T) {
				s.openWithFallback(t, outbox.TopicConfig{Breaker: takeoverBreaker, Backoff: c.backoff, Concurrency: 1})
				var calls atomic.Int64
				s.respond(func(d outbox.Delivery) error {
					if d.Recipient == "customer-1@shop.invalid" {
						assert.EqualValues(t, min(calls.Add(1), 2), d.Attempt)
					}
					return unknownOutcome
				})
				s.mail(4, outbox.Message{MaxAttempts: 3, ExpiresAt: time.Now().Add(c.lifetime)}) // the fourth switches
				rig.Pass(time.Hour)
				require.InEpsilon(t, c.calls, calls.Load(), 0.3)
				require.Equal(t, c.status, rig.Records(t, s.operator)[0].Status)
			})
		})
	}
}
