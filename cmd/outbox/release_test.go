package main

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// watcher calls seen when the command says that it waits.
type watcher struct {
	strings.Builder
	seen func()
}

func (w *watcher) Write(p []byte) (int, error) {
	if strings.Contains(string(p), "waiting until") {
		w.seen()
	}
	return w.Builder.Write(p)
}

func TestReleaseWaitsUntilAWorkerIsKnownToBeDead(t *testing.T) {
	defer func(d time.Duration) { heartbeatPoll = d }(heartbeatPoll)
	heartbeatPoll = time.Millisecond
	each(t, func(r *rig) {
		r.deliver("email")
		worker := func(v values) {
			require.NoError(r, r.db.Table(r.plugin.Table+"_workers").Where("1 = 1").Updates(v).Error)
		}
		ids := r.enqueue(mails(2)...)
		release := func(mode string, meanwhile values) (code int, stdout string) {
			r.change(values{"status": "processing", "lease_owner": "web-0", "leased_until": later}, ids...)
			worker(values{"owner": "web-0", "mode": mode, "seen_at": later, "alive_until": later})
			var out strings.Builder
			args := r.args([]string{"release", "--owner", "web-0", "--dsn", r.dsn})
			stderr := &watcher{seen: func() { worker(meanwhile) }}
			return run(r.Context(), args, &out, stderr, nil), out.String()
		}
		heartbeat := values{"seen_at": later.Add(time.Second)}
		for _, mode := range []string{"running", "scheduled"} {
			code, _ := release(mode, heartbeat)
			require.Equal(r, exitNothing, code, mode)
			require.Equal(r, "2 leases released\n", r.ok("release", "--owner", "web-0", "--force"))

			code, stdout := release(mode, values{"seen_at": longAgo, "alive_until": longAgo})
			require.Equal(r, exitOK, code, "a script releases the leases of its predecessor")
			require.Equal(r, "2 leases released\n", stdout)
		}
	})
}
