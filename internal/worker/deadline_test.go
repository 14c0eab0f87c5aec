package worker

import (
	"context"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gorm-outbox/outbox/internal/store"
	"github.com/stretchr/testify/require"
)

func TestADeadlineAnswersAsTheContextOfTheStandardLibrary(t *testing.T) {
	type key struct{}
	questions := []func(context.Context) any{
		func(ctx context.Context) any { return ctx.Err() },
		func(ctx context.Context) any { return context.Cause(ctx) },
		func(ctx context.Context) any { return closed(ctx.Done()) },
		func(ctx context.Context) any { return ctx.Value(key{}) },
		func(ctx context.Context) any { at, _ := ctx.Deadline(); return at },
		func(ctx context.Context) any {
			derived, cancel := context.WithTimeout(ctx, time.Second)
			defer cancel()
			return derived.Err()
		},
	}
	synctest.Test(t, func(t *testing.T) {
		random := rand.New(rand.NewPCG(1, 2))
		for range 1000 {
			got := &deadline{parent: context.WithValue(t.Context(), key{}, 7), at: time.Now().Add(2 * time.Second)}
			want, cancel := context.WithDeadline(got.parent, got.at)
			end := random.IntN(8)
			for step := range 8 {
				if step == end {
					cancel()
					got.end()
				}
				<-time.After(time.Duration(random.IntN(2)) * time.Second)
				synctest.Wait()
				if n := random.IntN(2 * len(questions)); n < len(questions) {
					require.Equal(t, questions[n](want), questions[n](got), "question %d", n)
				}
			}
			cancel()
		}
	})
}

type givenUp chan time.Time

func (g givenUp) giveUp() { g <- time.Now() }

func TestEachOverdueFlightIsGivenUpOnceAndOnTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := flights{byID: map[int64]flight{}}
		call := func(id int64) []*claim {
			return []*claim{{Claim: &store.Claim{ID: id}}, {Claim: &store.Claim{ID: id + 10}}}
		}
		began, calls := time.Now(), make(givenUp, 10)
		for _, seconds := range []int64{5, 1, 9, 3} {
			require.Empty(t, s.add(call(seconds), flight{began.Add(time.Duration(seconds) * time.Second), calls}))
		}
		s.remove(call(1))
		for _, seconds := range []float64{3, 5, 9} {
			require.Equal(t, seconds, (<-calls).Sub(began).Seconds())
		}
		require.Len(t, s.add(call(13), flight{}), 1, "its transport has not returned")
		require.Empty(t, s.add(call(23), flight{}), "the refused call has added nothing")
		<-time.After(time.Hour)
		require.Empty(t, calls)
	})
}
