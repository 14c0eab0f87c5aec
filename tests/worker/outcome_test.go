package worker

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
)

func TestMessagesThatFailTogetherComeBackApart(t *testing.T) {
	t.Parallel()
	const n, delay = 1000, time.Minute
	r := rig.New(t)
	r.Enqueue(n, outbox.Message{})
	p := r.Processor(r.Open(), outbox.ProcessorConfig{
		BatchSize: n, Concurrency: 50, Backoff: policy.Backoff{Base: delay},
		Transports: rig.Only(func(context.Context, outbox.Delivery) (string, error) { return "", errors.New("503") }),
	})

	require.Equal(t, outbox.Summary{Claimed: n, Retried: n}, rig.Counts(p.ProcessOnce(t.Context())))

	var earliest, latest time.Time
	distinct, seconds := map[time.Time]bool{}, map[int64]int{}
	for _, record := range r.Records() {
		require.InDelta(t, delay.Seconds(), record.DueAt.Sub(record.UpdatedAt).Seconds(), 0.2*delay.Seconds()+0.001)
		if earliest.IsZero() || record.DueAt.Before(earliest) {
			earliest = record.DueAt
		}
		if record.DueAt.After(latest) {
			latest = record.DueAt
		}
		distinct[record.DueAt] = true
		seconds[record.DueAt.Unix()]++
	}
	require.Greater(t, latest.Sub(earliest), delay*3/10)
	require.Greater(t, len(distinct), 500)
	for second, messages := range seconds {
		require.LessOrEqual(t, messages, n/10, "come back in second %d", second)
	}
}

func TestAPermanentErrorIsNotRetried(t *testing.T) {
	t.Parallel()
	refusal := policy.Failure{
		Category: policy.CategoryTemplate, Code: "132001", Err: errors.New("for ana@example.test"),
	}
	for name, err := range map[string]error{
		"pointer":      &refusal,
		"value":        refusal,
		"wrapped":      fmt.Errorf("send: %w", &refusal),
		"joined":       errors.Join(errors.New("close failed"), refusal),
		"deep":         fmt.Errorf("a: %w", errors.Join(errors.New("b"), fmt.Errorf("c: %w", &refusal))),
		"by its class": policy.Failure{Category: policy.CategoryTemplate, Code: "132001", Class: policy.Permanent},
	} {
		t.Run(name, func(t *testing.T) {
			r := rig.New(t)
			r.Enqueue(1, outbox.Message{})
			p := r.Processor(r.Open(), outbox.ProcessorConfig{
				Transports: rig.Only(func(context.Context, outbox.Delivery) (string, error) { return "", err }),
			})

			require.Equal(t, outbox.Summary{Claimed: 1, Rejected: 1}, p.ProcessOnce(t.Context()))

			record := r.Record()
			require.Equal(t, outbox.StatusRejected, record.Status)
			require.Equal(t, 1, record.Attempts)
			require.Equal(t, "template", *record.LastErrorCategory)
			require.Equal(t, "132001", *record.LastErrorCode)
			require.NotNil(t, record.DeadAt)
			require.Nil(t, record.SentAt)
			require.Nil(t, record.LeaseToken)
			require.Equal(t, outbox.Summary{}, p.ProcessOnce(t.Context()))
		})
	}
}

// panickyError is an error whose every method panics.
type panickyError struct{}

func (panickyError) Error() string   { panic("Error") }
func (panickyError) Is(error) bool   { panic("Is") }
func (panickyError) As(any) bool     { panic("As") }
func (panickyError) Unwrap() []error { panic("Unwrap") }

// ring is an error that wraps itself.
type ring struct{}

func (ring) Error() string { return "ring" }
func (ring) Unwrap() error { return ring{} }

// No column can hold some error codes, and the methods of an error may panic.
func TestAnErrorThatCannotBeStoredIsRecordedAllTheSame(t *testing.T) {
	t.Parallel()
	huge := strings.Repeat("ñ", 5<<19)
	var typedNil *policy.Failure
	hostile := []error{
		errors.New("a\x00b"), errors.New("\xe9\xff"), errors.New(huge), panickyError{}, typedNil,
		fmt.Errorf("wrapped: %w", panickyError{}), errors.Join(panickyError{}),
		policy.Failure{Category: "a\x00b", Code: "a\x00b"},
		policy.Failure{Category: "\xe9\xff", Code: "\xe9\xff\xed\xa0\x80"},
		policy.Failure{Category: policy.Category(huge), Code: huge},
		&policy.Failure{Category: policy.CategoryNetwork, Code: `"\u0000'); DROP TABLE outbox; --`},
		&policy.Failure{Category: policy.CategoryNetwork, RetryAfter: 1<<63 - 1}, ring{}, errors.Join(ring{}, ring{}),
	}
	r := rig.New(t)
	r.Enqueue(len(hostile)+3, outbox.Message{})
	var calls atomic.Int64
	p := r.Processor(r.Open(), outbox.ProcessorConfig{Concurrency: 1, Transports: rig.Only(
		func(context.Context, outbox.Delivery) (string, error) {
			if n := calls.Add(1) - 1; n < int64(len(hostile)) {
				return "", hostile[n]
			}
			return []string{"id\x00", "\xe9", huge}[calls.Load()-1-int64(len(hostile))], nil
		},
	)})

	s := p.ProcessOnce(t.Context())

	require.Equal(t, outbox.Summary{Claimed: len(hostile) + 3, Retried: len(hostile), Sent: 3}, rig.Counts(s))
	for i, record := range r.Records() {
		require.Equal(t, 1, record.Attempts)
		if i >= len(hostile) {
			require.Equal(t, outbox.StatusSent, record.Status)
			require.LessOrEqual(t, utf8.RuneCountInString(*record.ExternalID), 255)
			continue
		}
		require.Equal(t, outbox.StatusPending, record.Status)
		require.NotEmpty(t, *record.LastErrorCategory, "error %d", i)
		require.LessOrEqual(t, utf8.RuneCountInString(*record.LastErrorCategory), 64)
		if record.LastErrorCode != nil {
			require.LessOrEqual(t, utf8.RuneCountInString(*record.LastErrorCode), 64)
		}
		require.Greater(t, record.DueAt.Sub(record.UpdatedAt), 20*time.Second, "error %d: a next time is set", i)
		require.Nil(t, record.LeaseToken)
	}
}

// An idle worker asks for messages once in each interval, also when there are failed messages that
// wait.
func TestAnIdleWorkerAsksOnceInAnInterval(t *testing.T) {
	t.Parallel()
	rig.Bubble(t, idleForTenIntervals)
}

func idleForTenIntervals(t *testing.T, r *rig.Rig) {
	r.Enqueue(10, outbox.Message{})
	statements := &rig.StatementLog{}
	p := r.Processor(r.Open(statements.Record), outbox.ProcessorConfig{
		PollInterval: 100 * time.Millisecond,
		Transports: rig.Only(func(context.Context, outbox.Delivery) (string, error) {
			return "", errors.New("always")
		}),
	})
	require.Equal(t, 10, p.ProcessOnce(t.Context()).Retried)

	statements.Take()
	stop := r.Start(p)
	rig.Pass(time.Second)
	stop()
	asked := len(statements.Take())
	require.LessOrEqual(t, asked, 13, "claims in ten intervals")
	require.GreaterOrEqual(t, asked, 2)
	require.Equal(t, 10, r.Count("attempts = 1"), "none was tried again in its first wait")
}

var panics = map[string]outbox.TransportFunc{
	"with an error": func(context.Context, outbox.Delivery) (string, error) { panic(errors.New("secret")) },
	"with a string": func(context.Context, outbox.Delivery) (string, error) { panic("secret") },
	"nil map": func(_ context.Context, d outbox.Delivery) (string, error) {
		d.Headers["secret"] = "1" // a message without headers has no map
		return "", nil
	},
	"nil pointer": func(
		context.Context, outbox.Delivery,
	) (string, error) {
		var d *outbox.Delivery
		return d.Type, nil
	},
	"with nil": func(context.Context, outbox.Delivery) (string, error) { panic(nil) },
	"Goexit":   func(context.Context, outbox.Delivery) (string, error) { runtime.Goexit(); return "", nil },
}

func TestAPanicIsAFailedAttemptOfItsMessageOnly(t *testing.T) { // not parallel: it counts goroutines
	r := rig.New(t)
	transports := map[string]outbox.Transport{rig.Orders: outbox.TransportFunc(rig.Accept)}
	for name, f := range panics {
		transports[name] = f
	}
	var seen atomic.Int64
	p := r.Processor(r.Open(), outbox.ProcessorConfig{
		Transports: transports, PollInterval: 20 * time.Millisecond, Backoff: policy.Backoff{Base: time.Millisecond},
		OnEvent: rig.OnAttempt(func(a outbox.Attempt) {
			if seen.Add(1); a.Status != outbox.StatusSent && (a.Err == nil || a.Err.Error() == "") {
				panic("an attempt failed without an error")
			}
			panic("metrics are down")
		}),
	})
	enqueue := func() {
		for name := range panics {
			r.Enqueue(1, outbox.Message{Topic: name, MaxAttempts: 3})
		}
		r.Enqueue(20, outbox.Message{})
	}
	enqueue()
	require.Equal(t, outbox.Summary{Claimed: 26, Retried: 6, Sent: 20}, rig.Counts(p.ProcessOnce(t.Context())))
	require.EqualValues(t, 26, seen.Load())
	for _, record := range r.Records() {
		if record.Topic != rig.Orders {
			require.Equal(t, "panic", *record.LastErrorCategory)
			require.NotEmpty(t, *record.LastErrorCode)
			require.NotContains(t, *record.LastErrorCode, "secret")
			require.Equal(t, 1, record.Attempts)
		}
	}

	before := runtime.NumGoroutine()
	stop := r.Start(p)
	enqueue()
	r.Await(
		"the loop goes on",
		func() bool { return r.Count("status = 'sent'") == 40 && r.Count("status = 'failed'") == 12 },
	)
	stop()
	r.Await("the goroutines are gone", func() bool { return runtime.NumGoroutine() <= before })
	require.Equal(t, 12, r.Count("attempts = 3 AND last_error_category = 'panic'"))
}

// refusals make the database refuse to record one message: by a rule of the app on the table, or by
// a fault of that rule.
var refusals = map[string]string{
	"a check, 23514": `ALTER TABLE outbox ADD CONSTRAINT no_third CHECK (external_id <> 'third')`,
	"a trigger's RAISE with a class 23 code": `CREATE FUNCTION refuse() RETURNS trigger LANGUAGE plpgsql AS
		$$ BEGIN IF NEW.external_id = 'third' THEN RAISE EXCEPTION 'no' USING ERRCODE = 'check_violation'; END IF; RETURN NEW; END $$;
		CREATE TRIGGER refuse BEFORE UPDATE ON outbox FOR EACH ROW EXECUTE FUNCTION refuse()`,
	"a trigger's plain RAISE, P0001": `CREATE FUNCTION refuse() RETURNS trigger LANGUAGE plpgsql AS
		$$ BEGIN IF NEW.external_id = 'third' THEN RAISE EXCEPTION 'no'; END IF; RETURN NEW; END $$;
		CREATE TRIGGER refuse BEFORE UPDATE ON outbox FOR EACH ROW EXECUTE FUNCTION refuse()`,
	"a trigger that fails, 42P01": `CREATE FUNCTION refuse() RETURNS trigger LANGUAGE plpgsql AS
		$$ BEGIN IF NEW.external_id = 'third' THEN DELETE FROM not_there; END IF; RETURN NEW; END $$;
		CREATE TRIGGER refuse BEFORE UPDATE ON outbox FOR EACH ROW EXECUTE FUNCTION refuse()`,
}

func TestARefusedOutcomeTakesNoOtherWithIt(t *testing.T) {
	t.Parallel()
	for name, ddl := range refusals {
		t.Run(name, func(t *testing.T) {
			r := rig.New(t)
			r.Exec(ddl)
			r.Enqueue(20, outbox.Message{})
			g := rig.NewGate(t, func(_ context.Context, d outbox.Delivery) (string, error) {
				return map[bool]string{true: "third", false: "fine"}[d.ID == 3], nil
			})
			p := r.Processor(r.Open(), outbox.ProcessorConfig{
				Transports: map[string]outbox.Transport{rig.Orders: g}, Lease: shortLease, Timeout: shortLease / 2,
			})

			round := r.Round(t.Context(), p)
			for range 20 {
				rig.Wait(r, "a delivery", g.Entered)
			}
			g.Open() // all at once: the outcomes are written together
			s := rig.Wait(r, "the round", round)

			require.Equal(t, 20, s.Claimed)
			require.Equal(t, 19, s.Sent)
			require.Equal(t, 1, s.Errors)
			require.NotEmpty(t, s.LastError)
			require.Equal(t, 19, r.Count("status = 'sent' AND attempts = 1 AND external_id = 'fine'"))
			require.Equal(t, 1, r.Count("id = 3 AND status = 'processing'"))
		})
	}
}

// Where sent records are deleted, two statements write the outcomes. If the second one is refused,
// the deletions of the first still count.
func TestARefusedOutcomeMakesNoDeletionLookLost(t *testing.T) {
	t.Parallel()
	r := rig.NewOn(t, rig.Cluster(t), outbox.Plugin{DeleteSent: true})
	r.Exec("ALTER TABLE outbox ADD CONSTRAINT no_third CHECK (last_error_code <> 'third')")
	r.Enqueue(20, outbox.Message{})
	g := rig.NewGate(t, func(_ context.Context, d outbox.Delivery) (string, error) {
		if d.ID == 3 {
			return "", policy.Failure{Category: policy.CategoryRejected, Code: "third"}
		}
		return "", nil
	})
	round := r.Round(
		t.Context(),
		r.Processor(r.Open(), outbox.ProcessorConfig{Transports: map[string]outbox.Transport{rig.Orders: g}}),
	)
	for range 20 {
		rig.Wait(r, "a delivery", g.Entered)
	}
	g.Open()

	s := rig.Wait(r, "the round", round)

	require.Equal(t, outbox.Summary{Claimed: 20, Sent: 19, Errors: 1, LastError: "23514"}, s)
	require.EqualValues(t, 3, r.Record().ID, "the others are gone")
}
