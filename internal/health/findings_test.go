package health

import (
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/stretchr/testify/require"
)

func TestNoFindingHidesAGraverOne(t *testing.T) {
	type stats = outbox.TopicStats
	dying := Deaths{Count: 120}
	for name, c := range map[string]struct {
		signs  Signs
		found  []Finding
		alarms int
	}{
		"healthy": {Signs{TopicStats: stats{Due: 5, OldestDue: time.Second}}, nil, 0},
		"failures beside expired messages": {
			Signs{TopicStats: stats{Rejecting: true}, Deaths: dying}, []Finding{FoundDying, FoundRejecting}, 2,
		},
		"one retry in a late topic": {
			Signs{TopicStats: stats{OldestFailing: 2 * time.Minute, OldestDue: time.Hour}},
			[]Finding{FoundLate, FoundFailing}, 1,
		},
		"an outage explains the waits, but not the rest": {
			Signs{
				TopicStats: stats{OldestFailing: time.Hour, OldestDue: time.Hour, Rejecting: true, BlockedKeys: 1},
				Outage:     true,
			},
			[]Finding{FoundOutage, FoundRejecting, FoundBlocked}, 3,
		},
		"a pause explains the waits, but not the deaths": {
			Signs{TopicStats: stats{Held: true, HeldReason: policy.HoldPaused, OldestDue: time.Hour}, Deaths: dying},
			[]Finding{FoundDying}, 0,
		},
	} {
		require.Equal(t, c.found, append([]Finding(nil), c.signs.Findings()...), name)
		require.Len(t, c.signs.Alarms(), c.alarms, name)
	}
}
