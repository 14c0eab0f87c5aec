package dashboard

import (
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/gorm-outbox/outbox"
	"gorm.io/gorm"
)

// topicView is the page of one topic.
type topicView struct {
	Topic   topic               `json:"topic"`
	Lanes   []outbox.LaneState  `json:"lanes"` // held ones of the topic
	Rates   []outbox.TenantRate `json:"rates"` // of its tenants
	Tenants outbox.TenantShares `json:"tenants"`
}

// topicPage shows how a topic is doing and who uses it. It contains all tenants, so a right on one
// of them is not enough.
func (h *Handler) topicPage(r *http.Request) (view, error) {
	name := r.URL.Query().Get("topic")
	if err := h.authorize(r, Action{Verb: View, Topic: name}); err != nil {
		return view{}, err
	}
	now, err := h.stats(r.Context())
	if err != nil {
		return view{}, err
	}
	stats := outbox.TopicStats{Topic: name} // unless it has messages
	for _, t := range now.topics {
		if t.Topic == name {
			stats = t
		}
	}
	data := topicView{
		Topic: newTopic(stats, now, h.overview.history()), Lanes: []outbox.LaneState{},
		Rates: []outbox.TenantRate{},
	}
	for _, lane := range now.lanes {
		if lane.Topic == name {
			data.Lanes = append(data.Lanes, lane)
		}
	}
	for _, rate := range now.rates {
		if rate.Topic == name {
			data.Rates = append(data.Rates, rate)
		}
	}
	if name != "" {
		data.Tenants, err = h.tenants.of(h.db.WithContext(r.Context()), h.options.Plugin, name)
	}
	return view{Template: "topic", Title: "Topic " + name, Live: true, Data: data}, err
}

// Held returns the hold of the topic or of one of its tenants, or nil.
func (v topicView) Held(tenant string) *outbox.LaneState {
	i := slices.IndexFunc(v.Lanes, func(l outbox.LaneState) bool {
		return l.TenantID == tenant && l.Type == ""
	})
	if i < 0 {
		return nil
	}
	return &v.Lanes[i]
}

// Rate returns how many messages of a tenant may be sent per second. Zero: there is no limit.
func (v topicView) Rate(tenant string) float64 {
	for _, rate := range v.Rates {
		if rate.TenantID == tenant {
			return rate.PerSecond
		}
	}
	return 0
}

// Share returns the part of the newest messages that a tenant has, in percent.
func (v topicView) Share(t outbox.TenantShare) int64 {
	return 100 * t.Messages / max(1, v.Tenants.Messages)
}

// tenantShares keeps who uses the topics that somebody looks at. Counting reads up to 100,000
// messages, so it happens so rarely that it fills a twentieth of the time.
type tenantShares struct {
	mu     sync.Mutex
	topics map[string]keptShares
}

type keptShares struct {
	shares outbox.TenantShares
	until  time.Time
}

func (s *tenantShares) of(
	db *gorm.DB, p outbox.Plugin, topic string,
) (outbox.TenantShares, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	began := time.Now()
	if kept := s.topics[topic]; began.Before(kept.until) {
		return kept.shares, nil
	}
	shares, err := p.TopTenants(db, topic)
	if err != nil {
		return shares, err
	}
	if s.topics == nil {
		s.topics = map[string]keptShares{}
	}
	topic = strings.Clone(topic) // Fiber reuses the memory of a request's strings
	s.topics[topic] = keptShares{shares, time.Now().Add(fresh + 20*time.Since(began))}
	return shares, nil
}
