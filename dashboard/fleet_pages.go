package dashboard

import (
	"cmp"
	"maps"
	"net/http"
	"slices"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/internal/health"
)

// join returns a function that builds a page for all databases. It starts with the page of the
// first database that answered, and calls combine to merge the others into it.
func (f *Fleet) join(
	q question, combine func(page *view, answered parts),
) func(r *http.Request) (view, error) {
	return func(r *http.Request) (view, error) {
		all := askAll(f.databases, r, q)
		if err := all.err(); err != nil {
			return view{}, err
		}
		answered := all.answered()
		page := answered[0].view
		page.Parts = all
		combine(&page, answered)
		return page, nil
	}
}

// sideBySide merges nothing. It selects a template that shows each database's answer separately.
func sideBySide(page *view, _ parts) { page.Template = "fleet/" + page.Template }

// place says how many messages of a cause are in one database.
type place struct {
	Part  part
	Count int64
}

// joinFailures merges the groups that have the same cause, because a provider's outage affects all
// databases.
func joinFailures(page *view, answered parts) {
	first := page.Data.(failures)
	all := failures{Query: first.Query, last: first.last}
	var evidence []health.Evidence
	for _, p := range answered {
		all.Groups = addGroups(all.Groups, p, p.Result.(failures).Groups)
		all.Failing = addGroups(all.Failing, p, p.Result.(failures).Failing)
		all.Expired += p.Result.(failures).Expired
		all.ExpiredCapped = all.ExpiredCapped || p.Result.(failures).ExpiredCapped
		evidence = append(evidence, p.Result.(failures).evidence...)
	}
	if len(answered) < len(page.Parts) {
		evidence = append(evidence, health.Evidence{Filter: evidence[0].Filter, Missing: true})
	}
	all.judge(evidence...)
	page.Data = all
}

// addGroups merges the groups of one database into all, and sorts the result by descending count.
func addGroups(all []failureGroup, of part, groups []failureGroup) []failureGroup {
	for _, g := range groups {
		g.In, g.tenants = []place{{of, g.Count}}, maps.Clone(g.tenants)
		if i := slices.IndexFunc(all, g.sameCause); i >= 0 {
			all[i].add(g)
		} else {
			all = append(all, g)
		}
	}
	slices.SortStableFunc(all, func(a, b failureGroup) int { return cmp.Compare(b.Count, a.Count) })
	for i := range all {
		all[i].Share = max(1, 100*all[i].Count/all[0].Count)
	}
	return all
}

func (g failureGroup) sameCause(other failureGroup) bool {
	return g.Topic == other.Topic && g.Type == other.Type && g.Category == other.Category &&
		g.Code == other.Code
}

func (g *failureGroup) add(other failureGroup) {
	g.Count += other.Count
	g.Capped = g.Capped || other.Capped
	g.In = append(g.In, other.In...)
	for tenant, n := range other.tenants {
		g.tenants[tenant] += n
	}
	if other.First.Before(g.First) {
		g.First = other.First
	}
	if other.Last.After(g.Last) {
		g.Last = other.Last
	}
}

// fleetLane is a lane and its hold in each database, keyed by the database's name.
type fleetLane struct {
	outbox.Lane
	Holds map[string]outbox.LaneState
}

// Pauses counts the databases in which the lane is paused.
func (l fleetLane) Pauses() (n int) {
	for _, held := range l.Holds {
		if isPause(held.Reason) {
			n++
		}
	}
	return n
}

// joinLanes merges the databases' lanes, so that each topic and each held lane appears once.
func joinLanes(page *view, answered parts) {
	all := map[outbox.Lane]fleetLane{}
	add := func(l outbox.Lane) fleetLane {
		if _, known := all[l]; !known {
			all[l] = fleetLane{l, map[string]outbox.LaneState{}}
		}
		return all[l]
	}
	for _, p := range answered {
		for _, t := range p.Result.(lanes).Topics {
			add(outbox.Lane{Topic: t.Topic})
		}
		for _, held := range p.Result.(lanes).Lanes {
			add(held.Lane).Holds[p.Database] = held
		}
	}
	page.Template, page.Data = "fleet/lanes", slices.SortedFunc(maps.Values(all), compareLanes)
}

func compareLanes(a, b fleetLane) int {
	return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.TenantID, b.TenantID),
		cmp.Compare(a.Type, b.Type))
}
