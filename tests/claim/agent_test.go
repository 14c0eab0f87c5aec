package claim

import (
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
)

// setup configures the processes. Only the replicas use the database.
type setup struct{ DSN, Journal, PollURL, AckURL string }

// runReplica serves the application's API on the socket that it inherits.
func runReplica() error {
	var s setup
	if err := rig.ReadConfig(&s); err != nil {
		return err
	}
	db, err := rig.OpenWorker(s.DSN)
	if err != nil {
		return err
	}
	listener, err := net.FileListener(os.NewFile(3, "listener"))
	if err != nil {
		return err
	}
	api := http.NewServeMux()
	api.HandleFunc("POST /poll", func(w http.ResponseWriter, r *http.Request) {
		messages, err := outbox.Claim(db.WithContext(r.Context()), outbox.ClaimOptions{
			Topic: rig.Orders, Owner: "agent", Limit: 5, Lease: time.Hour,
			Backoff: policy.Backoff{Base: time.Millisecond, Max: time.Millisecond},
		})
		if err != nil {
			w.WriteHeader(http.StatusServiceUnavailable)
			return
		}
		_ = json.NewEncoder(w).Encode(messages) // the agent may have been killed
	})
	api.HandleFunc("POST /ack", func(w http.ResponseWriter, r *http.Request) {
		var err error
		if code := r.FormValue("error"); code == "" {
			err = outbox.Complete(db, r.FormValue("token"), "")
		} else {
			_, err = outbox.Fail(db, r.FormValue("token"), policy.Failure{Code: code})
		}
		if err != nil && !errors.Is(err, outbox.ErrLeaseLost) {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
	})
	go func() { _ = http.Serve(listener, api) }() // the test notices if nothing is served
	<-rig.WorkerContext().Done()
	return nil
}

// runAgent polls one replica, writes each message to the journal, and acknowledges it at the other.
// Every seventh message fails at its first attempt.
func runAgent() error {
	var s setup
	if err := rig.ReadConfig(&s); err != nil {
		return err
	}
	journal, err := os.OpenFile(s.Journal, os.O_APPEND|os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	for ctx := rig.WorkerContext(); ctx.Err() == nil; rig.Pass(time.Millisecond) {
		for _, m := range poll(s.PollURL) {
			rig.Pass(2 * time.Millisecond) // so that most kills interrupt a batch
			ack := url.Values{"token": {m.Token}}
			if m.ID%7 == 0 && m.Attempt == 1 {
				ack.Set("error", "jam")
			} else if _, err := fmt.Fprintln(journal, m.OrderingKey, string(m.Payload)); err != nil {
				return err
			}
			for ctx.Err() == nil && !acknowledge(s.AckURL, ack) {
				rig.Pass(time.Millisecond)
			}
		}
	}
	return nil
}

// poll returns no messages if the request fails.
func poll(address string) (messages []outbox.ClaimedMessage) {
	response, err := http.PostForm(address, nil)
	if err != nil {
		return nil
	}
	defer response.Body.Close()
	if json.NewDecoder(response.Body).Decode(&messages) != nil {
		return nil
	}
	return messages
}

func acknowledge(address string, form url.Values) bool {
	response, err := http.PostForm(address, form)
	if err != nil {
		return false
	}
	defer response.Body.Close()
	return response.StatusCode == http.StatusOK
}

// listen returns a socket and its URL. The test keeps it open, so that nobody else gets the port
// while a replica is down.
func listen(t *testing.T) (*os.File, string) {
	listener, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	require.NoError(t, err)
	defer listener.Close()
	socket, err := listener.File()
	require.NoError(t, err)
	t.Cleanup(func() { _ = socket.Close() })
	return socket, "http://" + listener.Addr().String()
}

// supervise starts a process, and returns a function that kills it and starts another.
func supervise(t *testing.T, role string, s setup, sockets ...*os.File) (restart func()) {
	kill := func() {}
	restart = func() {
		kill()
		cmd, err := rig.Command(role, s)
		require.NoError(t, err)
		cmd.ExtraFiles, cmd.Stderr = sockets, os.Stderr
		_, err = cmd.StdinPipe() // the process ends with it, at the latest with the test binary
		require.NoError(t, err)
		require.NoError(t, cmd.Start())
		kill = sync.OnceFunc(func() {
			_ = cmd.Process.Kill()
			require.EqualError(t, cmd.Wait(), "signal: killed", role)
		})
	}
	t.Cleanup(func() { kill() })
	restart()
	return restart
}

func TestAnAgentLosesAndReordersNothingWhileProcessesAreKilled(t *testing.T) {
	rig.Long(t, "processes that are killed")
	const keys, perKey, kills = 8, 40, 18
	r := rig.New(t)
	polled, pollURL := listen(t)
	acked, ackURL := listen(t)
	s := setup{r.DSN, filepath.Join(t.TempDir(), "journal"), pollURL + "/poll", ackURL + "/ack"}
	require.NoError(t, os.WriteFile(s.Journal, nil, 0o600))
	restarts := []func(){
		supervise(t, "replica", s, polled), supervise(t, "replica", s, acked), supervise(t, "agent", s),
	}
	var messages []outbox.Message
	for n := range keys * perKey {
		messages = append(messages, outbox.Message{
			Topic: rig.Orders, OrderingKey: fmt.Sprint("till-", n%keys), Payload: n/keys + 1, MaxAttempts: 1000,
		})
	}

	// The leases last an hour, so the test ends them whenever the agent has made no progress.
	sent := func() int { return r.Count("status = 'sent'") }
	awaitSent := func(n int) {
		last := -1
		rig.AwaitZero(t, "the deliveries", func() int {
			now := sent()
			if now == last {
				r.EndLeases()
				rig.Pass(50 * time.Millisecond)
			}
			last = now
			return max(n-now, 0)
		})
	}
	random := rand.New(rand.NewPCG(1, 0))
	const perKill = keys * perKey / (kills + 2)
	for kill := range kills { // each kill happens while there are messages to deliver
		rig.Enqueue(t, r.DB, messages[kill*perKill:][:perKill]...)
		awaitSent(kill*perKill + 1)
		rig.Pass(time.Duration(random.IntN(3000)) * time.Microsecond)
		restarts[kill%len(restarts)]()
	}
	rig.Enqueue(t, r.DB, messages[kills*perKill:]...)
	awaitSent(len(messages))

	journal, err := os.ReadFile(s.Journal)
	require.NoError(t, err)
	latest := map[string]int{}
	for line := range strings.Lines(string(journal)) {
		var key string
		var n int
		_, err := fmt.Sscan(line, &key, &n)
		require.NoError(t, err)
		require.Contains(t, []int{latest[key], latest[key] + 1}, n, "%s is out of order", key)
		latest[key] = n
	}
	require.Len(t, latest, keys)
	for key, n := range latest {
		require.Equal(t, perKey, n, key)
	}
	t.Log("messages whose lease was lost with a process:", r.Count("unknown_since IS NOT NULL"))
}
