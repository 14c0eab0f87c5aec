package provider

import (
	"context"
	"net/http/httptrace"
	"sync/atomic"
)

// Progress records how far a request got. The client reports it from its own goroutines.
type Progress struct{ began, wrote atomic.Bool }

// Watch returns the context for the request.
func (p *Progress) Watch(ctx context.Context) context.Context {
	return httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{
		GetConn:      func(string) { p.began.Store(true) },
		WroteHeaders: func() { p.wrote.Store(true) },
	})
}

// Wrote reports whether the client has reported that it wrote the request's headers.
func (p *Progress) Wrote() bool { return p.wrote.Load() }

// Unknown reports whether the provider may have received the message. Headers are written before
// the body, so a request without written headers has not sent the message. A client that reports no
// progress proves nothing.
func (p *Progress) Unknown() bool { return p.wrote.Load() || !p.began.Load() }
