package lanes

import (
	"context"
	"log/slog"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox/internal/store"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/stretchr/testify/require"
)

// oneLane is a table with a single lane.
type oneLane struct {
	lane       store.Lane
	afterWrite func() // called once, before ChangeLane returns; may be nil
}

// Lanes implements Store.
func (s *oneLane) Lanes(context.Context) ([]store.Lane, error) { return []store.Lane{s.lane}, nil }

// ChangeLane implements Store.
func (s *oneLane) ChangeLane(_ context.Context, read store.Lane, next policy.Lane) (store.Lane, bool, error) {
	if read.Fence != s.lane.Fence {
		return store.Lane{}, false, nil
	}
	s.lane.Lane = next
	s.lane.Fence += "+"
	written := s.lane
	if after := s.afterWrite; after != nil {
		s.afterWrite = nil
		after()
	}
	return written, true, nil
}

// ChangeLane restores the lane's records after its write, which can take long enough for the next
// probe to begin. If that probe's response were ignored, the lane would be held for a whole timeout.
func TestAProbeThatOvertakesAWriteStillEndsTheHold(t *testing.T) {
	ctx := t.Context()
	table := &oneLane{lane: store.Lane{
		LaneID: store.LaneID{Topic: "email"}, Lane: policy.Lane{Reason: policy.HoldRateLimited}, Fence: "f",
	}}
	k := New(Config{
		Store: table, Logger: slog.New(slog.DiscardHandler), Statement: context.WithCancel,
		Breaker: func(string) policy.Breaker { return policy.Breaker{} },
		Done:    func(string, error) {}, Changed: func() {},
	})
	k.read(ctx)
	c := &store.Claim{Topic: "email"}
	respond := func(probes Fences, state policy.ProviderState) {
		require.NotEmpty(t, probes)
		k.Update(ctx, []Answer{{Answer: policy.Answer{Provider: state}, Claim: c, Probes: probes}})
	}

	first := k.Probe(ctx, c, time.Hour)
	var second Fences
	table.afterWrite = func() {
		k.read(ctx)
		second = k.Probe(ctx, c, time.Hour)
	}
	respond(first, policy.ProviderNotAsked)
	respond(second, policy.ProviderWorks)

	require.Zero(t, table.lane.Lane)
}
