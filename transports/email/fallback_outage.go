package email

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

const (
	outageAfter = 3    // the new emails in a row whose unknown outcomes start a takeover
	maxTied     = 1000 // the most IDs of such emails that are kept

	// A failed retry shows that the outage continues, and so spares a new email the probe. It does
	// not do so forever, because that email may fail for a reason of its own.
	probeAfterFailure = 15 * time.Minute
	probeAtLatest     = time.Hour
)

// outage remembers whether the first sender of a Fallback keeps leaving outcomes unknown. An email
// that has tried it then cannot switch, so new emails must skip it.
type outage struct {
	calls atomic.Int64 // numbers the calls of the first sender as they begin

	mu       sync.Mutex
	accepted int64     // the highest number of a successful call
	tied     []string  // the MessageIDs of the new emails whose outcome has been unknown since then
	cause    error     // the last failure with an unknown outcome
	tried    time.Time // when that occurred, or a probe began
	probed   time.Time // likewise, but only for new emails
}

// reasonToSkip returns the failure for which e should skip the first sender. It returns nil if e
// should try it, which includes the occasional probe.
func (o *outage) reasonToSkip(e Email) error {
	o.mu.Lock()
	defer o.mu.Unlock()
	if len(o.tied) < outageAfter || !o.isNew(e) {
		return nil
	}
	now := time.Now()
	if now.Sub(o.tried) >= probeAfterFailure || now.Sub(o.probed) >= probeAtLatest {
		o.tried, o.probed = now, now
		return nil
	}
	return o.cause
}

// isNew reports whether the first sender cannot have accepted e before. UnknownSince alone does not
// show that. It stays zero after a plain error, which may be a lost response, and while a wrapper
// repeats its call within one attempt. The caller must hold mu.
func (o *outage) isNew(e Email) bool {
	repeated := e.MessageID != "" && slices.Contains(o.tied, e.MessageID)
	return e.Attempt <= 1 && e.UnknownSince.IsZero() && !repeated
}

// active reports whether the second sender has taken over.
func (o *outage) active() bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return len(o.tied) >= outageAfter
}

// noteAccepted records a successful call of the first sender.
func (o *outage) noteAccepted(call int64) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.accepted = max(o.accepted, call)
	o.tied, o.cause = nil, nil
}

// noteUnknown records a call of the first sender whose outcome is unknown.
func (o *outage) noteUnknown(call int64, e Email, err error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	// A few hanging requests among many good ones all end last, but did not fail in a row.
	if call < o.accepted {
		return
	}
	o.cause, o.tried = err, time.Now()
	if !o.isNew(e) { // one bad email is no outage, however often it is retried
		return
	}
	if len(o.tied) == maxTied {
		o.tied = o.tied[1:]
	}
	o.tied = append(o.tied, e.MessageID)
	o.probed = o.tried
}

// end makes new emails try the first sender again.
func (o *outage) end() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.tied, o.cause = nil, nil
}
