package lanes

import (
	"cmp"
	"slices"
	"time"

	"github.com/gorm-outbox/outbox/internal/store"
	"github.com/gorm-outbox/outbox/policy"
)

// A breaker cannot tell an outage from many messages that always fail. If the probe were always the
// oldest message, each of these would cost the lane one cooldown. The probe is therefore the
// message that is least like those that have failed. If it closes the breaker, other such messages
// follow it, before the failing ones can open the breaker again.

// ordinaryProbe is how often the probe comes from an ordinary claim instead. That reaches every
// message in time, including those that are not among the candidates.
const ordinaryProbe = 4

// maxFollowers limits the messages that follow a probe, because each takes a claim of its own.
const maxFollowers = 1000

// probing is what a worker remembers about the open breakers of a topic.
type probing struct {
	fences    Fences            // of the lanes that NeedProbes has seen
	followers []store.Candidate // of the probe of the whole topic
}

// NeedProbes returns the lanes of a topic whose breaker has finished its cooldown, and whose probe
// should be chosen. It returns a lane once for each cooldown.
func (k *Known) NeedProbes(topic string) (ids []store.LaneID) {
	known := k.known.Load()
	if known == nil {
		return nil
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	before := k.probing[topic]
	after := probing{fences: Fences{}, followers: before.followers}
	for id, l := range *known {
		if id.Topic != topic || l.Reason != policy.HoldBreakerOpen || l.held() {
			continue
		}
		after.fences[id] = l.Fence
		if l.Fence != before.fences[id] && l.Opened%ordinaryProbe != 0 {
			ids = append(ids, id)
		}
	}
	k.probing[topic] = after
	return ids
}

// ChooseProbes returns at most one candidate for each of the lanes, which belong to one topic.
func (k *Known) ChooseProbes(ids []store.LaneID, all []store.Candidate) (probes []store.Candidate) {
	topic := ids[0].Topic
	byTenant := map[string][]store.Candidate{}
	for _, c := range all {
		tenant := store.LaneID{Topic: topic, Tenant: c.TenantID}
		if k.of(tenant).held() || k.of(store.LaneID{Topic: topic, Type: c.Type}).held() {
			continue
		}
		byTenant[""] = append(byTenant[""], c)
		if c.TenantID != "" {
			byTenant[c.TenantID] = append(byTenant[c.TenantID], c)
		}
	}
	for _, id := range ids {
		ranked := rank(byTenant[id.Tenant])
		if len(ranked) == 0 || slices.Contains(probes, ranked[0]) {
			continue
		}
		probes = append(probes, ranked[0])
		if id.Tenant == "" {
			k.mu.Lock()
			k.probing[topic] = probing{k.probing[topic].fences, ranked[1:]}
			k.mu.Unlock()
		}
	}
	return probes
}

// Followers removes and returns up to limit messages that should follow the probe of a topic. It
// returns none while the topic is held.
func (k *Known) Followers(topic string, limit int) []store.Candidate {
	if k.of(store.LaneID{Topic: topic}).Reason != "" {
		return nil
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	p := k.probing[topic]
	n := min(limit, len(p.followers))
	if n > 0 {
		k.probing[topic] = probing{p.fences, p.followers[n:]}
	}
	return p.followers[:n]
}

// rank returns the best probe among the candidates, and then its followers. The best is one whose
// type and tenant failed longest ago, so that every type and tenant soon gets a turn. Among equals,
// it is the newest of those with the fewest failures. The followers are the candidates that are
// less suspect than the worst, oldest first among equals.
func rank(candidates []store.Candidate) []store.Candidate {
	if len(candidates) == 0 {
		return nil
	}
	probe := slices.MinFunc(candidates, func(a, b store.Candidate) int {
		return cmp.Or(
			bySuspicion(a, b), cmp.Compare(a.Failures, b.Failures), cmp.Compare(b.ID, a.ID),
		)
	})
	worst := slices.MaxFunc(candidates, bySuspicion)
	followers := slices.DeleteFunc(slices.Clone(candidates), func(c store.Candidate) bool {
		return c.ID == probe.ID || bySuspicion(c, worst) == 0
	})
	slices.SortFunc(followers, func(a, b store.Candidate) int {
		return cmp.Or(bySuspicion(a, b), cmp.Compare(a.ID, b.ID))
	})
	return append([]store.Candidate{probe}, followers[:min(len(followers), maxFollowers)]...)
}

// bySuspicion orders candidates by the later of the last failures of their type and their tenant,
// and then by the earlier one.
func bySuspicion(a, b store.Candidate) int {
	failures := func(c store.Candidate) (later, earlier time.Time) {
		if c.TypeFailed.After(c.TenantFailed) {
			return c.TypeFailed, c.TenantFailed
		}
		return c.TenantFailed, c.TypeFailed
	}
	laterA, earlierA := failures(a)
	laterB, earlierB := failures(b)
	return cmp.Or(laterA.Compare(laterB), earlierA.Compare(earlierB))
}
