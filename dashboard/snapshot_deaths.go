package dashboard

import (
	"time"

	"github.com/gorm-outbox/outbox/internal/health"
	"gorm.io/gorm"
)

// recentDeaths are the causes of the messages that died in the last hour.
type recentDeaths struct {
	health.Dead

	of    deadCount // when they were read
	until time.Time // when they are read again, unless that count changes first
}

// deadCount counts the dead messages of any age, and the topics that are rejecting.
type deadCount struct{ messages, rejecting int64 }

// findDeaths reads the causes of recent deaths.
func (h *Handler) findDeaths(db *gorm.DB, now *snapshot) error {
	var n deadCount
	for _, t := range now.topics {
		n.messages += t.Rejected + t.Failed
		if t.Rejecting {
			n.rejecting++
		}
	}
	if n == now.deaths.of && time.Now().Before(now.deaths.until) {
		return nil
	}
	dead, err := health.ReadDead(db, h.options.Plugin, now.topics)
	if err == nil {
		now.deaths = recentDeaths{dead, n, time.Now().Add(keepDiagnosis)}
	}
	return err
}
