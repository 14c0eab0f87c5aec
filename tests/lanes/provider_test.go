package lanes

import (
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"
	"time"
)

// provider is what all worker processes send to. It notes when each attempt began.
type provider struct {
	*httptest.Server
	mu       sync.Mutex
	attempts []time.Time
	answer   func(w http.ResponseWriter) // nil: everything is accepted
}

func newProvider(t *testing.T) *provider {
	p := &provider{}
	p.Server = httptest.NewServer(p)
	t.Cleanup(p.Close)
	return p
}

// ServeHTTP implements http.Handler.
func (p *provider) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	begun, err := time.Parse(time.RFC3339Nano, r.Header.Get("Begun")) // by the worker's clock, which is ours
	if err != nil {
		begun = time.Now()
	}
	p.mu.Lock()
	p.attempts = append(p.attempts, begun)
	answer := p.answer
	p.mu.Unlock()
	if answer != nil {
		answer(w)
	}
}

// answers changes what the provider does, and returns when.
func (p *provider) answers(answer func(w http.ResponseWriter)) time.Time {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.answer = answer
	return time.Now()
}

// between counts the attempts that began from one time to another.
func (p *provider) between(from, to time.Time) (n int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, at := range p.attempts {
		if !at.Before(from) && at.Before(to) {
			n++
		}
	}
	return n
}

// since counts the attempts that began at a time or later.
func (p *provider) since(from time.Time) int { return p.between(from, time.Now().Add(time.Hour)) }

// tooMany refuses everything for a second.
func tooMany(w http.ResponseWriter) {
	w.Header().Set("Retry-After", "1")
	w.WriteHeader(http.StatusTooManyRequests)
}

// down is a provider that is away.
func down(w http.ResponseWriter) { w.WriteHeader(http.StatusServiceUnavailable) }
