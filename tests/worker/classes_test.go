package worker

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/gorm-outbox/outbox/transports/email"
	"github.com/stretchr/testify/require"
)

type classes = map[policy.Category]policy.Class

type outOfStockError struct{}

func (outOfStockError) Error() string { return "out of stock" }

func failsWith(err error) outbox.TransportFunc {
	return func(context.Context, outbox.Delivery) (string, error) { return "", err }
}

func processorOf(r *rig.Rig, topic outbox.TopicConfig) *outbox.Processor {
	return r.Processor(r.DB, outbox.ProcessorConfig{Topics: map[string]outbox.TopicConfig{rig.Orders: topic}})
}

func enqueueToEach(r *rig.Rig, recipients int) {
	ms := make([]outbox.Message, recipients)
	for i := range ms {
		ms[i] = outbox.Message{
			Topic: rig.Orders, TenantID: fmt.Sprint("shop", i), Recipient: fmt.Sprintf("ana%d@example.test", i),
		}
	}
	rig.Enqueue(r, r.DB, ms...)
}

func TestClassesDecideTheOutcome(t *testing.T) {
	t.Parallel()
	type f = policy.Failure
	listed := classes{
		"credentials": policy.Permanent, "credentials/lookup": policy.Transient, "credentials/usual": "",
		"network": policy.Permanent, "unknown/outOfStockError": policy.Permanent,
		"number": policy.Transient, "rate_limited": policy.Transient, "rate_limited/daily": policy.Permanent,
		"unknown": policy.Transient,
	}
	lost := f{Category: "network", OutcomeUnknown: true}
	r := rig.New(t)
	for name, c := range map[string]struct {
		err              error
		want, atMostOnce string // the status and the attempts
	}{
		"a success":              {nil, "sent 1", "sent 1"},
		"not listed":             {f{Category: "billing"}, "pending 1", "pending 1"},
		"a category":             {f{Category: "credentials", Class: policy.Transient}, "rejected 1", "rejected 1"},
		"a code":                 {f{Category: "credentials", Code: "lookup"}, "pending 1", "pending 1"},
		"an empty class":         {f{Category: "credentials", Code: "usual"}, "pending 1", "pending 1"},
		"an error's type":        {outOfStockError{}, "rejected 1", "failed 1"},
		"a plain error":          {errors.New("down"), "pending 1", "failed 1"},
		"not attempted":          {f{Category: "credentials", Unattempted: true}, "pending 0", "pending 0"},
		"a lost response":        {lost, "pending 1", "failed 1"},
		"joined to a lost one":   {errors.Join(f{Category: "credentials"}, lost), "pending 1", "failed 1"},
		"a rejection":            {f{Category: "number"}, "pending 1", "pending 1"},
		"a local rejection":      {f{Category: "number", Unattempted: true}, "pending 1", "pending 1"},
		"it may have been sent":  {f{Category: "number", OutcomeUnknown: true}, "pending 1", "rejected 1"},
		"a rejection and a loss": {errors.Join(f{Category: "number"}, lost), "pending 1", "failed 1"},
		"a throttle":             {f{Category: "rate_limited", RetryAfter: time.Hour}, "pending 1", "pending 1"},
		"a quota": {
			f{Category: "rate_limited", Code: "daily", RetryAfter: time.Hour}, "rejected 1", "rejected 1",
		},
	} {
		for atMostOnce, want := range map[bool]string{false: c.want, true: c.atMostOnce} {
			r.Exec("DELETE FROM outbox")
			r.MakeDue()
			r.Enqueue(1, outbox.Message{})
			var seen outbox.Attempt
			r.Processor(r.DB, outbox.ProcessorConfig{
				OnEvent: rig.OnAttempt(func(a outbox.Attempt) { seen = a }),
				Topics: map[string]outbox.TopicConfig{
					rig.Orders: {Transport: failsWith(c.err), Classes: listed, AtMostOnce: atMostOnce},
				},
			}).ProcessOnce(t.Context())
			got := r.Record()
			require.Equal(t, want, fmt.Sprint(got.Status, " ", got.Attempts), "%s, AtMostOnce: %v", name, atMostOnce)
			if got.Attempts > 0 {
				require.Equal(t, got.Status, seen.Status, name)
				require.Equal(t, c.err, seen.Err, name)
			}
		}
	}
}

func TestAListedRejectionIsFinalInAStreak(t *testing.T) {
	t.Parallel()
	for class, rejected := range map[policy.Class]int{"": 9, policy.Permanent: 30} {
		r := rig.New(t)
		enqueueToEach(r, 30)
		s := processorOf(r, outbox.TopicConfig{
			Transport: failsWith(policy.Failure{Category: "number"}), Classes: classes{"number": class},
		}).ProcessOnce(t.Context())
		require.Equal(t, outbox.Summary{Claimed: 30, Rejected: rejected, Retried: 30 - rejected}, s)
	}
}

func TestAListedThrottleUsesAttemptsAndStillHoldsTheTopic(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	r.Enqueue(1, outbox.Message{MaxAttempts: 2})
	topic := outbox.TopicConfig{
		Transport: failsWith(policy.Failure{Category: "rate_limited", RetryAfter: time.Hour}),
		Classes:   classes{"rate_limited": policy.Transient},
	}
	require.Equal(t, 1, processorOf(r, topic).ProcessOnce(t.Context()).Retried)
	require.Equal(t, 1, r.Count("due_at - updated_at >= interval '1 hour'"))
	require.Equal(t, "rate_limited", rig.Scalar[string](t, r.DB, "SELECT reason FROM outbox_lanes"))
	r.MakeDue()
	require.Equal(t, 1, processorOf(r, topic).ProcessOnce(t.Context()).Failed)
}

func TestABreakerLimitsWhatClassesReject(t *testing.T) {
	t.Parallel()
	for class, rejected := range map[policy.Class]int{policy.Permanent: 1, policy.Transient: 0} {
		r := rig.New(t)
		topic := outbox.TopicConfig{
			Transport: failsWith(policy.Failure{Category: "credentials"}), Classes: classes{"credentials": class},
			Breaker: policy.Breaker{Failures: 1, Cooldown: time.Hour},
		}
		r.Enqueue(1, outbox.Message{})
		processorOf(r, topic).ProcessOnce(t.Context())
		r.Enqueue(5, outbox.Message{})
		require.Zero(t, processorOf(r, topic).ProcessOnce(t.Context()).Claimed, "the breaker is open")

		r.Exec("UPDATE outbox_lanes SET held_until = statement_timestamp()")
		s := processorOf(r, topic).ProcessOnce(t.Context())
		require.Equal(t, outbox.Summary{Claimed: 1, Rejected: rejected, Retried: 1 - rejected}, s)
		require.Equal(t, 1+rejected, r.Count("attempts > 0"), "a probe that is retried is free")
		require.Zero(t, processorOf(r, topic).ProcessOnce(t.Context()).Claimed, "it stays open")
	}
}

func TestClassesIgnoreBeforeAndAStop(t *testing.T) {
	t.Parallel()
	rig.Bubble(t, func(t *testing.T, r *rig.Rig) {
		down := policy.Failure{Category: "network"}
		ctx, stop := context.WithCancel(t.Context())
		r.Enqueue(1, outbox.Message{Type: "undecided"})
		r.Enqueue(1, outbox.Message{})
		topic := outbox.TopicConfig{
			Classes: classes{"network": policy.Permanent},
			Before: func(_ context.Context, d outbox.Delivery) outbox.Decision {
				return outbox.Decision{Err: map[string]error{"undecided": down}[d.Type]}
			},
			Transport: outbox.TransportFunc(func(ctx context.Context, _ outbox.Delivery) (string, error) {
				time.Sleep(time.Second)
				stop()
				<-ctx.Done()
				return "", down
			}),
		}
		s := r.Processor(r.DB, outbox.ProcessorConfig{
			StopTimeout: time.Second, Topics: map[string]outbox.TopicConfig{rig.Orders: topic},
		}).ProcessOnce(ctx)
		require.Equal(t, outbox.Summary{Claimed: 2, Retried: 2}, s)
	})
}

func TestClassesRejectNoMessageForTheFaultOfAnother(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		err      policy.Failure
		bad      int   // how many of the 11 messages make a call fail
		rejected []int // after each round
		calls    int64 // in the first round
	}{
		"the account":     {policy.Failure{Category: "credentials"}, 11, []int{11}, 1},
		"one bad message": {policy.Failure{Category: "too_large"}, 1, []int{0, 0, 1}, 1},
		"one recipient":   {policy.Failure{Category: "rate_limited", RetryAlone: true}, 1, []int{0, 0, 1}, 1},
		"one tenant":      {policy.Failure{Category: "billing", Scope: policy.ScopeTenant}, 1, []int{0, 0, 1}, 1},
		"ten samples":     {policy.Failure{Category: "rejected"}, 11, []int{10, 11}, 11},
		"a lost response": {policy.Failure{Category: "network", OutcomeUnknown: true}, 11, []int{0, 0, 0, 0}, 1},
	} {
		for _, keyed := range []bool{false, true} {
			r := rig.New(t)
			enqueueToEach(r, 11)
			var calls atomic.Int64
			transport, err := outbox.Batch(outbox.BatchConfig{Size: 100, Keyed: keyed},
				func(_ context.Context, ds []outbox.Delivery) ([]outbox.BatchResult, error) {
					calls.Add(1)
					if slices.ContainsFunc(ds, func(d outbox.Delivery) bool { return d.ID <= int64(c.bad) }) {
						return nil, c.err
					}
					return make([]outbox.BatchResult, len(ds)), nil
				})
			require.NoError(t, err)
			p := processorOf(r, outbox.TopicConfig{Transport: transport, Classes: classes{c.err.Category: policy.Permanent}})
			for round, rejected := range c.rejected {
				p.ProcessOnce(t.Context())
				require.Equal(t, rejected, r.Count("status = 'rejected'"), "%s, round %d", name, round)
				require.True(t, round > 0 || calls.Load() == c.calls, "%s: %d calls", name, calls.Load())
				r.MakeDue()
			}
			require.Equal(t, 11-c.bad, r.Count("status = 'sent'"), name)
		}
	}
}

// From the third attempt on, one message is sent alone, and the others share its failure.
func TestClassesApplyToTheRestOfABatchAfterASample(t *testing.T) {
	t.Parallel()
	lost := policy.Failure{Category: "network", OutcomeUnknown: true}
	for third, rejected := range map[policy.Failure]int{{Category: "credentials"}: 5, {Category: "too_large"}: 1, lost: 0} {
		r := rig.New(t)
		enqueueToEach(r, 5)
		transport, err := outbox.Batch(outbox.BatchConfig{Size: 100},
			func(_ context.Context, ds []outbox.Delivery) ([]outbox.BatchResult, error) {
				if ds[0].Attempt < 3 {
					return nil, lost
				}
				return nil, third
			})
		require.NoError(t, err)
		p := processorOf(r, outbox.TopicConfig{Transport: transport, Classes: classes{third.Category: policy.Permanent}})
		for range 3 {
			p.ProcessOnce(t.Context())
			r.MakeDue()
		}
		require.Equal(t, rejected, r.Count("status = 'rejected'"), third)
	}
}

func TestAProcessorKeepsItsOwnClasses(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	enqueueToEach(r, 3)
	listed := classes{"billing": policy.Permanent}
	p := r.Processor(r.DB, outbox.ProcessorConfig{
		Topics: map[string]outbox.TopicConfig{
			rig.Orders: {Transport: failsWith(policy.Failure{Category: "billing"}), Classes: listed},
		},
		Settings: func(context.Context) (outbox.Settings, error) { return outbox.Settings{BatchSize: 2}, nil },
	})
	listed["billing"] = policy.OK
	require.Equal(t, outbox.Summary{Claimed: 2, Rejected: 2}, p.ProcessOnce(t.Context()))
}

func TestAKeyedCallThatClassesRetryStaysWhole(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	enqueueToEach(r, 5)
	var keys []string
	transport, err := outbox.Batch(outbox.BatchConfig{Size: 100, Keyed: true},
		func(_ context.Context, ds []outbox.Delivery) ([]outbox.BatchResult, error) {
			keys = append(keys, outbox.BatchKey(ds))
			return nil, policy.Failure{Category: "idempotency_conflict", Class: policy.Permanent, OutcomeUnknown: true}
		})
	require.NoError(t, err)
	p := processorOf(r, outbox.TopicConfig{Transport: transport, Classes: classes{"idempotency_conflict": policy.Transient}})
	for range 4 {
		require.Equal(t, 5, p.ProcessOnce(t.Context()).Retried)
		require.Equal(t, 5, r.Count("due_at - updated_at >= interval '1 minute'"))
		r.MakeDue()
	}
	require.Equal(t, slices.Repeat(keys[:1], 4), keys)
}

func TestClassesLetAnEmailFallBackFirst(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	enqueueToEach(r, 2)
	refusal := policy.Failure{Category: "credentials"}
	transport, err := email.New(email.Config{
		From: "shop@example.test",
		Render: func(context.Context, outbox.Delivery) (email.Message, error) {
			return email.Message{Subject: "Code", Text: "1234"}, nil
		},
		Sender: email.Fallback(
			email.SenderFunc(func(context.Context, email.Email) (string, error) { return "", refusal }),
			email.SenderFunc(func(_ context.Context, e email.Email) (string, error) {
				if strings.HasPrefix(e.To.Address, "ana0") {
					return "", nil
				}
				return "", refusal
			}),
		),
	})
	require.NoError(t, err)
	s := processorOf(r, outbox.TopicConfig{Transport: transport, Classes: classes{"credentials": policy.Permanent}}).
		ProcessOnce(t.Context())
	require.Equal(t, outbox.Summary{Claimed: 2, Sent: 1, Rejected: 1}, s)
}
