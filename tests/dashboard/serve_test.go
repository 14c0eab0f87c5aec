package dashboard

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
)

// TestServeCommand opens the URL that "outbox serve" prints from a link on another site, such as a
// terminal in the browser. The cookie is for requests of the same site only.
func TestServeCommand(t *testing.T) {
	rig.Long(t, "a browser")
	t.Parallel()
	program := filepath.Join(t.TempDir(), "outbox")
	build := exec.Command("go", "build", "-o", program, ".")
	build.Dir = filepath.Join("..", "..", "cmd", "outbox")
	build.Env = append(os.Environ(), "GOWORK=")
	out, err := build.CombinedOutput()
	require.NoError(t, err, string(out))

	r := rig.New(t)
	r.Enqueue(1, rig.Mail("welcome"))
	command := exec.CommandContext(t.Context(), program, "serve", "--listen", "127.0.0.1:0", "--json", "--dsn", r.DSN)
	command.Stderr = t.Output()
	stdout, err := command.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, command.Start())
	var printed struct{ URL string }
	require.NoError(t, json.NewDecoder(stdout).Decode(&printed))

	terminal := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "text/html")
		_, _ = w.Write([]byte(`<link rel="icon" href="data:,"><a href="` + printed.URL + `">Open</a>`))
	}))
	defer terminal.Close()
	page := chromium.Open(t)
	page.Visit("http://localhost:" + terminal.URL[len("http://127.0.0.1:"):])
	page.ClickThrough("Open")
	require.Equal(t, "Overview", page.Text("h1"))
	page.Click("Messages")
	page.Click("Cancel…")
	confirm(page, "Cancel")
	require.Equal(t, 1, r.Count("status = 'cancelled'"))
	require.NoError(t, command.Process.Signal(syscall.SIGINT))
	require.NoError(t, command.Wait())
}
