package health

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/gorm-outbox/outbox"
	"gorm.io/gorm"
)

// Outage is a time in which every attempt of a topic failed.
type Outage struct {
	Topic  string    `json:"topic"`  // its name
	From   time.Time `json:"from"`   // the start of the first minute with a failure
	To     time.Time `json:"to"`     // the end of the last one
	Failed int64     `json:"failed"` // attempts
	Ended  bool      `json:"ended"`  // an attempt has succeeded since
	Others int       `json:"others"` // shorter outages of the topic in the same day
}

// OutagesOfTheDay returns the longest outage of each topic in the last 24 hours, sorted by topic.
// It finds none if the role may not read the attempts by minute.
func OutagesOfTheDay(db *gorm.DB, p outbox.Plugin) (longest []Outage) {
	day := readAttempts(db, p, 24*time.Hour)
	for _, topic := range slices.Sorted(maps.Keys(day)) {
		if all := day[topic].outages(); len(all) > 0 {
			o := slices.MaxFunc(all, func(a, b Outage) int {
				return cmp.Compare(a.To.Sub(a.From), b.To.Sub(b.From))
			})
			o.Others = len(all) - 1
			longest = append(longest, o)
		}
	}
	return longest
}

// outages returns the runs of minutes without a success in which keepFailing was true at some time.
func (a attempts) outages() (found []Outage) {
	for len(a) > 0 {
		end := slices.IndexFunc(a, func(m outbox.MinuteStats) bool { return m.Sent > 0 })
		if end < 0 {
			end = len(a)
		}
		if run := a[:end]; run.keptFailing() {
			_, failed := run.since(time.Time{})
			found = append(found, Outage{
				Topic: run[0].Topic, From: run[0].Minute, To: run[end-1].Minute.Add(time.Minute),
				Failed: failed, Ended: end < len(a),
			})
		}
		a = a[min(end+1, len(a)):]
	}
	return found
}

func (a attempts) keptFailing() bool {
	for i, m := range a {
		if a[:i+1].keepFailing(m.Minute.Add(-time.Hour)) {
			return true
		}
	}
	return false
}
