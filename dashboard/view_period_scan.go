package dashboard

import (
	"context"
	"net/http"
	"net/url"
	"strconv"
	"time"
)

// earlierSpan is how far before a period its summary looks for sent messages.
const earlierSpan = 2 * week

// scan says how much a request may read for the summary of a period. A page first shows the result
// of a quick scan. If that is partial, it makes one more request, with the parameter long.
type scan struct {
	earlier bool // it also reads the messages that were enqueued before the period
	asked   bool // the request has asked for a long scan
	long    bool // the Handler has allowed the long scan
}

// beginScan returns the scan of a request for a page that does not refresh itself. The caller must
// call end when it has read the summary.
func (h *Handler) beginScan(r *http.Request) (s scan, end func()) {
	if isRefresh(r) {
		return s, func() {}
	}
	q := r.URL.Query()
	s.earlier = wantsMore(r, q, "long")
	s.asked, _ = strconv.ParseBool(q.Get("long"))
	if s.long = s.asked && h.long.begin(); s.long {
		return s, h.long.end
	}
	return s, func() {}
}

// duration returns the ScanFor of a summary that begins now, which is zero for a quick scan. A long
// scan leaves a fifth of the remaining time for its last step and for rendering the page.
func (s scan) duration(ctx context.Context) time.Duration {
	if deadline, ok := ctx.Deadline(); ok && s.long {
		return max(0, time.Until(deadline)*4/5)
	}
	return 0
}

// Unfinished reports whether the scan has left out messages that it was meant to read.
func (p *period) Unfinished() bool { return p.Partial() || p.Earlier != nil && !p.Earlier.Complete }

// continuation is the form that asks for a long scan.
type continuation struct {
	Action string
	Query  url.Values
	Busy   bool // the Handler was too busy, so live.js must not submit it again
}

// continuation returns the form that asks for a long scan of a page's periods, or nil if none of
// them would benefit. It skips nil periods.
func (l layout) continuation(path string, q url.Values, periods ...*period) *continuation {
	for _, p := range periods {
		if p != nil && p.Unfinished() && p.scan.earlier && !p.scan.long {
			return &continuation{Action: l.URL(path), Query: exactly(q), Busy: p.scan.asked}
		}
	}
	return nil
}

// Older returns the URL of a summary for the older part that this one has not reached. It returns
// "" if the page can still continue by itself, or if that part is the whole period.
func (s summary) Older() string {
	from, to := s.From, roundUp(s.Since, time.Minute)
	switch {
	case !s.Unfinished() || s.scan.earlier && !s.scan.long:
		return ""
	case !s.Partial():
		from, to = s.From.Add(-earlierSpan), s.From
	case !to.Before(s.To):
		return ""
	case s.Lifetime:
		from = to.Add(-week)
	case s.Page.Template == "topic":
		return s.During(from, to)
	}
	return s.Page.URL("failures",
		"topic", s.Topic, "tenant", s.TenantID, "ended_from", iso(from), "ended_to", iso(to))
}
