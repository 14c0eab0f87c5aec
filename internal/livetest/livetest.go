// Package livetest checks our assumptions about a hosted provider against one of two targets.
//
// By default the target is a mock, in memory and in virtual time, and no variable is read. Each
// assumption must hold there, and must fail once the mock does what we fear.
//
// With the flag -live, the target is the account that the OUTBOX_LIVE_* variables describe. Only
// the program in tests/live passes that flag, and it removes private data from the output. To
// rehearse such a run, set OUTBOX_LIVE_URL to "mock", or to the URL of a server on loopback. It
// replaces the URL of every provider.
package livetest

import (
	"context"
	"flag"
	"net/http"
	"net/http/httptest"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/gorm-outbox/outbox/internal/testnet"
	"github.com/stretchr/testify/require"
)

var live = flag.Bool("live", false, "test the providers' accounts; use make test-live instead")

// Assumption is something that the library relies on a provider to do.
type Assumption struct {
	// Name states the assumption.
	Name string
	// Check fails unless it holds.
	Check func(*Run)
	// Fears are ways in which it could be wrong. Check must notice each of them.
	Fears []Fear
	// Slow means that Check waits for many seconds, so a rehearsal runs it in virtual time.
	Slow bool
}

// Suite has the assumptions about one provider.
type Suite struct {
	Provider
	// Mock returns an imitation of the provider, with the account that the variables describe.
	Mock func(t *testing.T, variable func(name string) string) http.Handler
	// Assumptions are checked in order.
	Assumptions []Assumption
}

// Verify checks each assumption in a subtest.
func (s Suite) Verify(t *testing.T) {
	require.Equal(t, s.Test, t.Name(), "make test-live finds the test by its name")
	testnet.Offline()
	if *live {
		s.verifyLive(t)
		return
	}
	limits := &limits{cap: s.Cap} // shared as in a live run, which shows that the cap suffices
	for _, a := range s.Assumptions {
		t.Run(a.Name, func(t *testing.T) {
			inMemory(t, s.Mock(t, sample), sample, limits, a.Check)
			require.NotEmpty(t, a.Fears)
			for i, fear := range a.Fears {
				require.NotEmpty(t, s.Failures(t, a.Check, fear), "fear %d went unnoticed", i)
			}
		})
	}
}

func sample(name string) string { return Samples[name] }

func fromEnvironment(name string) string { return strings.TrimSpace(os.Getenv(Prefix + name)) }

func (s Suite) verifyLive(t *testing.T) {
	if missing := s.Missing(os.Getenv); missing != nil {
		t.Skip("needs " + strings.Join(missing, ", "))
	}
	// An interrupt must leave time for the cleanups, which delete what a check has created.
	ctx, stop := signal.NotifyContext(t.Context(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	limits, override := &limits{cap: s.Cap}, fromEnvironment("URL")
	if override == "" {
		limits.pace = s.Pace
	}
	for _, a := range s.Assumptions {
		t.Run(a.Name, func(t *testing.T) {
			url := override
			if url == "mock" {
				mock := s.Mock(t, fromEnvironment)
				if a.Slow {
					inMemory(t, mock, fromEnvironment, limits, a.Check)
					return
				}
				server := httptest.NewServer(mock)
				t.Cleanup(server.Close)
				url = server.URL
			}
			transport, err := network(url)
			require.NoError(t, err)
			t.Cleanup(transport.CloseIdleConnections)
			a.Check(newRun(ctx, t, url, fromEnvironment, &wire{next: transport, limits: limits}))
		})
		if ctx.Err() != nil {
			os.Exit(1) // or the test of the next provider would start
		}
	}
}

// inMemory runs a check against a mock, without a socket and in virtual time.
func inMemory(
	t *testing.T, mock http.Handler, variable func(string) string, l *limits, check func(*Run),
) {
	synctest.Test(t, func(t *testing.T) {
		w := &wire{next: direct{mock}, limits: l}
		check(newRun(context.Background(), t, mockURL, variable, w))
	})
}
