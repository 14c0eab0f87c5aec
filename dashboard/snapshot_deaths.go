package dashboard

import (
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/internal/health"
	"gorm.io/gorm"
)

// recentDeaths are the causes of the messages that died in the last hour. A topic whose messages
// have all died has none that waits, so no other statistic shows its trouble.
type recentDeaths struct {
	causes []outbox.FailureGroup
	dead   int64     // the dead messages of any age when the causes were read
	until  time.Time // when they are read again, unless that number changes first
}

// findDeaths reads the causes of recent deaths, if any message is dead.
func (h *Handler) findDeaths(db *gorm.DB, now *snapshot) error {
	var dead int64
	for _, t := range now.topics {
		dead += t.Rejected + t.Failed
	}
	if dead == 0 {
		now.deaths = recentDeaths{}
	}
	if dead == 0 || dead == now.deaths.dead && time.Now().Before(now.deaths.until) {
		return nil
	}
	causes, err := h.options.Plugin.Failures(
		db, outbox.Filter{EndedFrom: time.Now().Add(-time.Hour), Limit: countLimit},
	)
	if err == nil {
		now.deaths = recentDeaths{causes, dead, time.Now().Add(keepDiagnosis)}
	}
	return err
}

// Dying reports whether many of the topic's messages have died in the last hour.
func (t topic) Dying() bool { return t.Deaths.Count > 0 }

// deathsOf returns the recent deaths of a topic. Their Count is zero unless they are many.
func (s snapshot) deathsOf(topic string) health.Deaths {
	return health.ManyDeaths(topic, s.deaths.causes, s.minutes)
}
