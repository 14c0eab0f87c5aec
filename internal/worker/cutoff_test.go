package worker

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gorm-outbox/outbox/internal/batch"
	"github.com/gorm-outbox/outbox/internal/sleep"
	"github.com/gorm-outbox/outbox/internal/store"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/stretchr/testify/require"
)

const testStopTimeout = 3 * time.Second

// stopOnce calls RunOnce with a context that ends after a second, and returns how long it took to
// stop.
func stopOnce(t *testing.T, w *Worker, stopTimeout time.Duration) (Summary, time.Duration) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	began := time.Now()
	s, _ := sleep.Within(ctx, stopTimeout, w.RunOnce)
	return s, time.Since(began) - time.Second
}

// returnAtEnd returns a transport that returns err when its context ends.
func returnAtEnd(err error) func(context.Context, *store.Claim) (string, error) {
	return func(ctx context.Context, _ *store.Claim) (string, error) {
		<-ctx.Done()
		return "", err
	}
}

// cyclicError wraps itself.
type cyclicError struct{}

func (cyclicError) Error() string     { return "cyclic" }
func (e cyclicError) Unwrap() []error { return []error{e, e} }

func TestACutoffJudgesWhatTheTransportReturns(t *testing.T) {
	const (
		sent, pending    = policy.StatusSent, policy.StatusPending
		failed, rejected = policy.StatusFailed, policy.StatusRejected
	)
	type failure = policy.Failure
	throttle := &failure{Category: policy.CategoryRateLimited, Code: "429", RetryAfter: time.Minute}
	slowDown := &failure{Category: policy.CategoryRateLimited, Code: "429"}
	for name, tt := range map[string]struct {
		err               error
		usual, atMostOnce policy.Status
		attempts          int
		code              string
	}{
		"success":     {nil, sent, sent, 1, ""},
		"rejected":    {&failure{Class: policy.Permanent, Code: "400"}, rejected, rejected, 1, "400"},
		"throttled":   {throttle, pending, pending, 0, "429"},
		"slowed down": {slowDown, pending, pending, 1, "429"},
		"bare":        {context.Canceled, pending, failed, 1, codeStopped},
		"other":       {errors.New("closed"), pending, failed, 1, codeStopped},
		"cyclic":      {cyclicError{}, pending, failed, 1, codeStopped},
		"nil pointer": {(*url.Error)(nil), pending, failed, 1, codeStopped},
		"wrapped":     {&failure{Category: policy.CategoryNetwork, Err: context.Canceled}, pending, failed, 1, codeStopped},
		"misjudged":   {&failure{Class: policy.Permanent, Err: context.Canceled}, pending, failed, 1, codeStopped},
		"denied":      {&failure{Unattempted: true, Err: errors.Join(context.Canceled)}, pending, failed, 1, codeStopped},
		"joined":      {errors.Join(&failure{}, &failure{OutcomeUnknown: true}), pending, failed, 1, codeStopped},
		"not sent":    {&failure{Category: policy.CategoryTimeout}, pending, pending, 1, codeStopped},
		"unattempted": {&failure{Unattempted: true}, pending, pending, 0, codeStopped},
	} {
		for _, topic := range []Topic{
			{}, {AtMostOnce: true}, {Batch: Batch{Size: 2}}, {AtMostOnce: true, Batch: Batch{Size: 2}},
		} {
			t.Run(fmt.Sprint(name, " ", topic.AtMostOnce, " ", topic.Batch.Size), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					f, cfg := newFakeStore(), testConfig()
					f.add("orders", 1)
					topic.Breaker = policy.Breaker{Failures: 1}
					cfg.Topics["orders"] = topic
					cfg.Send, cfg.SendBatch = returnAtEnd(tt.err), failBatchAtEnd(tt.err)
					_, took := stopOnce(t, New(cfg.complete(), f), testStopTimeout)

					want, r := tt.usual, f.records[1]
					if topic.AtMostOnce {
						want = tt.atMostOnce
					}
					require.Equal(t, testStopTimeout, took)
					require.Equal(t, want, r.status)
					require.Equal(t, tt.attempts, r.Attempt)
					require.Equal(t, tt.code, f.writes[0][0].Code)
					require.Equal(t, name == "throttled", f.heldLanes() > 0)
				})
			})
		}
	}
}

// failBatchAtEnd is returnAtEnd for a whole call.
func failBatchAtEnd(err error) func(context.Context, []*store.Claim) ([]batch.Result, error) {
	return func(ctx context.Context, claims []*store.Claim) ([]batch.Result, error) {
		<-ctx.Done()
		return make([]batch.Result, len(claims)), err
	}
}

// A refused call would be divided, and its parts would then count as certainly not sent.
func TestACancelledCallIsNotTakenForARefusal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, cfg := newFakeStore(), testConfig()
		f.add("orders", 4)
		cfg.Topics["orders"] = Topic{AtMostOnce: true, Batch: Batch{Size: 4}}
		cfg.SendBatch = failBatchAtEnd(&policy.Failure{Class: policy.Permanent, Err: context.Canceled})
		s, _ := stopOnce(t, New(cfg.complete(), f), testStopTimeout)
		require.Equal(t, Summary{Claimed: 4, Failed: 4}, s)
	})
}

// On the last attempt, a batch first sends one message alone. Only that one reaches the transport.
func TestACutoffFailsOnlyTheLastAttemptsThatHaveStarted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, cfg := newFakeStore(), testConfig()
		f.add("orders", 4)
		for _, r := range f.records {
			r.Attempt, r.MaxAttempts = 2, 3
		}
		cfg.Topics["orders"] = Topic{Batch: Batch{Size: 4}}
		cfg.SendBatch = failBatchAtEnd(context.Canceled)
		s, _ := stopOnce(t, New(cfg.complete(), f), testStopTimeout)
		require.Equal(t, Summary{Claimed: 4, Failed: 1, Released: 3}, s)
	})
}

func TestAPanicAfterTheCutoffStoresNoText(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, cfg := newFakeStore(), testConfig()
		f.add("orders", 1)
		cfg.Topics["orders"] = Topic{Batch: Batch{Size: 2}}
		cfg.ErrorText = func(error) string { return "private" }
		cfg.SendBatch = func(ctx context.Context, _ []*store.Claim) ([]batch.Result, error) {
			<-ctx.Done()
			panic(ctx.Err())
		}
		stopOnce(t, New(cfg.complete(), f), testStopTimeout)
		require.EqualValues(t, policy.CategoryPanic, f.records[1].category)
		require.Empty(t, f.writes[0][0].Text)
	})
}

func TestAStoppedProbeCostsNoAttemptAndDoesNotRenewTheHold(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, cfg := newFakeStore(), testConfig()
		f.add("orders", 1)
		f.records[1].MaxAttempts = 1
		f.setLane(store.Lane{
			LaneID: store.LaneID{Topic: "orders"},
			Lane:   policy.Lane{Reason: policy.HoldBreakerOpen, Opened: 1},
		})
		cfg.Topics["orders"] = Topic{Breaker: policy.Breaker{Failures: 1}}
		cfg.Send = returnAtEnd(context.Canceled)
		s, _ := stopOnce(t, New(cfg.complete(), f), testStopTimeout)
		require.Equal(t, Summary{Claimed: 1, Retried: 1}, s)
		require.Zero(t, f.records[1].Attempt)
		require.Equal(t, policy.Lane{Reason: policy.HoldBreakerOpen, Opened: 1}, f.lane("orders", "").Lane)
	})
}

func TestATimeoutBeforeAnyCutoffIsOrdinary(t *testing.T) {
	for _, stopTimeout := range []time.Duration{0, 9*time.Second + returnGrace/2, time.Hour} {
		synctest.Test(t, func(t *testing.T) {
			f, cfg := newFakeStore(), testConfig()
			f.add("orders", 1)
			f.records[1].MaxAttempts = 1
			cfg.Topics["orders"] = Topic{Breaker: policy.Breaker{Failures: 1}}
			cfg.Send = sendFor(time.Minute)
			s, took := stopOnce(t, New(cfg.complete(), f), stopTimeout)
			require.Equal(t, Summary{Claimed: 1, Failed: 1}, s)
			require.Equal(t, 9*time.Second+returnGrace, took)
			require.Equal(t, 1, f.heldLanes())
			elapse(time.Minute)
		})
	}
}

func TestACutoffAbandonsATransport(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, cfg := newFakeStore(), testConfig()
		f.add("orders", 3)
		for _, r := range f.records {
			r.OrderingKey, r.MaxAttempts = "key", 3
		}
		var calls atomic.Int64
		cfg.Send = func(ctx context.Context, c *store.Claim) (string, error) {
			calls.Add(1)
			return sendFor(time.Hour)(ctx, c)
		}
		w := New(cfg.complete(), f)
		s, took := stopOnce(t, w, testStopTimeout)
		require.Equal(t, Summary{Claimed: 3, Retried: 1, Released: 2}, s)
		require.Equal(t, testStopTimeout+returnGrace, took)
		require.Equal(t, 1, f.records[1].Attempt)
		require.Equal(t, codeStopped, f.records[1].failure.Code)

		elapse(time.Minute)
		require.Equal(t, 1, w.RunOnce(t.Context()).Retried)
		require.EqualValues(t, 1, calls.Load(), "the first call is still running")
		elapse(time.Hour)
	})
}

func TestACutoffDuringBeforeCostsNoAttempt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, cfg := newFakeStore(), testConfig()
		f.add("orders", 3)
		var cancelled atomic.Bool
		before := func(ctx context.Context, c *store.Claim) (time.Time, error) {
			switch c.ID {
			case 1:
				<-ctx.Done()
				cancelled.Store(true)
				return time.Time{}, &policy.Failure{Class: policy.Permanent}
			case 2:
				passTime(time.Minute)
			}
			return time.Time{}, nil
		}
		cfg.Topics["orders"] = Topic{AtMostOnce: true, Batch: Batch{Size: 3}, Before: before}
		cfg.SendBatch = func(context.Context, []*store.Claim) ([]batch.Result, error) {
			t.Error("the transport was called after the cutoff")
			return nil, context.Canceled
		}
		s, took := stopOnce(t, New(cfg.complete(), f), testStopTimeout)
		require.Equal(t, Summary{Claimed: 3, Released: 3}, s)
		require.Equal(t, testStopTimeout, took)
		synctest.Wait()
		require.True(t, cancelled.Load())
		elapse(time.Minute)
	})
}

func TestACutoffLeavesOtherSessionsAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, cfg := newFakeStore(), testConfig()
		f.add("orders", 2)
		cfg.Send = func(ctx context.Context, _ *store.Claim) (string, error) {
			sleep.For(ctx, 9*time.Second)
			return "", ctx.Err()
		}
		w := New(cfg.complete(), f)
		other := make(chan Summary)
		go func() {
			s, _ := sleep.Within(t.Context(), testStopTimeout, w.RunOnce)
			other <- s
		}()
		synctest.Wait()
		f.add("orders", 6)
		s, took := stopOnce(t, w, testStopTimeout)
		require.Equal(t, Summary{Claimed: 6, Retried: 2, Released: 4}, s)
		require.Equal(t, testStopTimeout, took)
		require.Equal(t, Summary{Claimed: 2, Sent: 2}, <-other)
	})
}

func TestACutoffIsReportedWithALiveContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, cfg := newFakeStore(), testConfig()
		f.add("orders", 1)
		cfg.Send = returnAtEnd(context.Canceled)
		var codes []string
		cfg.OnEvent = func(ctx context.Context, e Event) {
			if e.Kind == EventAttempted && ctx.Err() == nil {
				codes = append(codes, e.Code)
			}
		}
		stopOnce(t, New(cfg.complete(), f), testStopTimeout)
		require.Equal(t, []string{codeStopped}, codes)
	})
}

func TestAStopLeavesAHangingWriteToTheBackground(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeStore()
		f.add("orders", 1)
		f.onRecord = func(int, []store.Outcome) error { passTime(30 * time.Second); return nil }
		_, took := stopOnce(t, New(testConfig().complete(), f), testStopTimeout)
		require.Equal(t, testStopTimeout+sleep.CutoffMargin, took)
		elapse(time.Minute)
		require.Equal(t, 1, f.count(policy.StatusSent))
	})
}
