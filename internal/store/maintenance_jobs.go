package store

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"strings"
	"time"

	"gorm.io/gorm"
)

// Scheduled jobs do not wait for their turn to delete old records, and may start at the same moment
// each time. So that one of them cannot always displace another, the jobs of each set of topics
// have a token bucket of their own.
//
// Each job may also be a new process, and an inbox can be too large for one turn. No index finds
// the old markers, so the row of that bucket stores the position in the inbox. Its columns note and
// fence have no other use there.

// ErrOtherProcess is returned by DeleteOld to a job if another one is deleting the same records.
var ErrOtherProcess = errors.New("another process is deleting old records")

// bucket returns the lane whose tokens allow a turn.
func (w *Sweep) bucket(r Retention) laneKey {
	if !w.Job {
		return laneKey{}
	}
	sum := sha256.Sum256([]byte(strings.Join(r.Topics, "\x00")))
	return laneKey{Tenant: "jobs:" + hex.EncodeToString(sum[:8])}
}

// endTurn returns the token of a job that has finished early, so that the next job does not take
// the empty bucket for a running turn.
func (s *Store) endTurn(db *gorm.DB, bucket laneKey) error {
	p := unusedTokens{Topic: bucket.Topic, Tenant: bucket.Tenant, Count: 1}
	return s.engine.chunk(session(db), func(db *gorm.DB) error {
		return returnTokens.exec(s, db, p).Error
	})
}

// markerPosition is the last marker that a pass over the inbox has read.
type markerPosition struct {
	Bucket              string // the tenant of the lane that stores it
	Consumer, MessageID string // empty at the start of the inbox
}

// selectMarkerPosition returns the consumer and the message ID of a stored position.
var selectMarkerPosition = define[markerPosition]("selectMarkerPosition", texts{
	standard: `SELECT note, fence FROM {lanes} WHERE topic = '' AND tenant_id = @bucket`,
})

// updateMarkerPosition stores a position. It returns no rows.
var updateMarkerPosition = define[markerPosition]("updateMarkerPosition", texts{
	standard: `
UPDATE {lanes} SET note = @consumer, fence = @message_id WHERE topic = '' AND tenant_id = @bucket`,
})

// sweepMarkers deletes old markers until the time in end. A job continues where the last one
// stopped.
func (s *Store) sweepMarkers(
	db *gorm.DB, r Retention, w *Sweep, now, end time.Time,
) (more bool, err error) {
	if w.markers.IsZero() || w.read && now.Sub(w.markers) >= sweepEvery(r.Consumed) {
		w.markers, w.read = now, false
	}
	if w.read {
		return false, nil
	}
	at := &w.marker
	if w.Job {
		at.Bucket = w.bucket(r).Tenant
		err := selectMarkerPosition.row(s, session(db), *at, &at.Consumer, &at.MessageID)
		if err != nil {
			return false, err
		}
	}
	from := *at
	goOn := func() bool {
		more = !time.Now().Before(end)
		return !more
	}
	cutoff := now.Add(-r.Consumed)
	_, err = s.purgeMarkers(db, writeChunks, cutoff, &at.Consumer, &at.MessageID, goOn)
	if w.read = err == nil && !more; w.read {
		at.Consumer, at.MessageID = "", ""
	}
	if err != nil || !w.Job || *at == from {
		return more, err
	}
	return more, s.engine.chunk(session(db), func(db *gorm.DB) error {
		return updateMarkerPosition.exec(s, db, *at).Error
	})
}
