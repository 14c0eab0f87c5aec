package deadletter

import (
	"context"
	"maps"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/gorm-outbox/outbox/internal/store"
	"gorm.io/gorm"
)

// search is the result of one read of the unhandled records of all topics.
type search struct {
	from      store.Positions // where it began
	now       time.Time       // when it began, by the database's clock
	unhandled store.Positions // the oldest record of each topic that has any
	due       store.Positions // the same for records whose handler may be called now
	first     bool            // the Runner has made none before
}

// backlogs returns the topics that have due records. Their order is random, so that a topic whose
// handler hangs does not go first in every run of a job.
func (s search) backlogs() (due []backlog) {
	for topic, from := range s.due {
		due = append(due, backlog{topic: topic, from: from, now: s.now, first: s.first})
	}
	rand.Shuffle(len(due), func(i, j int) { due[i], due[j] = due[j], due[i] })
	return due
}

// searchAll reads from the stored positions, and moves them up to what is still unhandled.
func (r *Runner) searchAll(ctx context.Context) (search, error) {
	first := !r.swept.Swap(true)
	from, now, err := r.register(ctx)
	if err != nil {
		return search{}, err
	}
	found, err := r.search(ctx, from, now)
	if err != nil {
		return found, err
	}
	found.first = first
	settled := now.Add(-maxCommitDelay)
	topics := map[time.Time][]string{} // by their new position
	for _, topic := range r.topics {
		until := settled
		if oldest, left := found.unhandled[topic]; left && oldest.Before(settled) {
			until = oldest
		}
		topics[until] = append(topics[until], topic)
	}
	return found, r.query(ctx, func(db *gorm.DB) error {
		for _, until := range slices.SortedFunc(maps.Keys(topics), time.Time.Compare) {
			if err := r.store.AdvanceHandlers(db, topics[until], until); err != nil {
				return err
			}
		}
		return nil
	})
}

// searchRecent reads what has died since shortly before the previous search.
func (r *Runner) searchRecent(ctx context.Context, previous search) (search, error) {
	var now time.Time
	err := r.query(ctx, func(db *gorm.DB) (err error) {
		now, err = r.store.Clock(db, 0)
		return err
	})
	if err != nil {
		return search{}, err
	}
	from := maps.Clone(previous.from)
	for topic, at := range from {
		if recent := previous.now.Add(-overlap); recent.After(at) {
			from[topic] = recent
		}
	}
	return r.search(ctx, from, now)
}

func (r *Runner) search(ctx context.Context, from store.Positions, now time.Time) (search, error) {
	found := search{from: from, now: now, unhandled: store.Positions{}, due: store.Positions{}}
	return found, r.eachDeath(ctx, from, now, func(d store.Death) error {
		if _, seen := found.unhandled[d.Topic]; !seen {
			found.unhandled[d.Topic] = d.At
		}
		if _, seen := found.due[d.Topic]; !seen && d.Due {
			found.due[d.Topic] = d.At
		}
		return nil
	})
}

// eachDeath calls visit for the unhandled records from the positions on, oldest first.
func (r *Runner) eachDeath(
	ctx context.Context, from store.Positions, now time.Time, visit func(store.Death) error,
) (err error) {
	for walk := r.store.WalkDeaths(from, now); err == nil && !walk.Done(); {
		var deaths []store.Death
		err = r.query(ctx, func(db *gorm.DB) (err error) {
			deaths, err = r.store.NextDeaths(db, walk)
			return err
		})
		for i := 0; err == nil && i < len(deaths); i++ {
			err = visit(deaths[i])
		}
	}
	return err
}
