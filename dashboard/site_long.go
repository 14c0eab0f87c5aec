package dashboard

import (
	"net/http"
	"sync/atomic"
)

// maxLongRequests is how many requests of a Handler may continue a search or a summary at once.
// Each keeps a database core busy, which the delivery of messages needs too.
const maxLongRequests = 2

// longRequests counts the running requests that continue a search or a summary.
type longRequests struct{ running atomic.Int32 }

// begin reports whether another long request may run. If so, the caller must call end. It does not
// wait, because the page can offer a button instead.
func (l *longRequests) begin() bool {
	for {
		n := l.running.Load()
		if n >= maxLongRequests {
			return false
		}
		if l.running.CompareAndSwap(n, n+1) {
			return true
		}
	}
}

func (l *longRequests) end() { l.running.Add(-1) }

// isRefresh reports whether live.js has made the request to refresh a page that is already shown.
func isRefresh(r *http.Request) bool { return r.Header.Get("Outbox-Refresh") != "" }
