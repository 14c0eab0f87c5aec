package examples

import (
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/glebarez/sqlite"
	"github.com/gorm-outbox/outbox/tests/internal/proxy"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

// offlineCopy does the work of testnet.Offline, which another module cannot import.
const offlineCopy = `package main
import ("context"; "errors"; "net")
func init() {
	net.DefaultResolver.PreferGo = true
	net.DefaultResolver.Dial = func(context.Context, string, string) (net.Conn, error) {
		return nil, errors.New("tests do not use DNS")
	}
}`

// buildCopy builds an example as the program for "go run .", in a module outside the repository.
func (r *reader) buildCopy(example string) {
	root, err := filepath.Abs("../..")
	require.NoError(r.t, err)
	ownModule := strings.NewReplacer(
		"github.com/gorm-outbox/outbox/example", "shop.invalid/app", "=> ..", "=> "+root)
	files := map[string]string{
		"go.mod":     ownModule.Replace(read(r.t, "../../example/go.mod")),
		"go.sum":     read(r.t, "../../example/go.sum"),
		"offline.go": offlineCopy,
	}
	sources, err := filepath.Glob(filepath.Join(root, "example", example, "*.go"))
	require.NoError(r.t, err)
	for _, source := range sources {
		files[filepath.Base(source)] = r.localize(read(r.t, source))
	}
	for name, text := range files {
		require.NoError(r.t, os.WriteFile(filepath.Join(r.dir, name), []byte(text), 0o600))
	}
	r.programs["."] = filepath.Join(r.dir, "program")
	command := exec.CommandContext(r.t.Context(), "go", "build", "-ldflags=-s -w", "-o", "program")
	command.Dir, command.Env = r.dir, append(os.Environ(), "GOWORK=off")
	output, err := command.CombinedOutput()
	require.NoError(r.t, err, "%s", output)
}

// accounts is example/accounts with its mail server.
type accounts struct {
	*reader
	addr    string
	mail    *mailServer
	network *proxy.Proxy // between the application and the mail server
}

func newAccounts(t *testing.T) *accounts {
	a := &accounts{reader: newReader(t, "existing-application.md")}
	a.mail = startMailServer(t)
	var err error
	a.network, err = proxy.New(a.mail.addr)
	require.NoError(t, err)
	t.Cleanup(a.network.Close)
	a.addr = freeAddr(t)
	a.move("1025", a.network.Addr())
	a.move("8080", a.addr)
	a.buildCopy("accounts")
	return a
}

func (a *accounts) serve() *process {
	p := a.start("go run .")
	rig.Await(a.t, "the application listens", func() bool { return listening(a.addr) })
	return p
}

func (a *accounts) post(path, name string, status int) {
	a.t.Helper()
	form := url.Values{"email": {name + "@example.com"}, "name": {name}, "text": {"Any tea?"}}
	client := http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	response, err := client.PostForm("http://"+a.addr+path, form)
	require.NoError(a.t, err)
	require.NoError(a.t, response.Body.Close())
	require.Equal(a.t, status, response.StatusCode)
}

func TestAnExistingApplicationSurvivesARollbackAnOutageAndARestart(t *testing.T) {
	a := newAccounts(t)
	require.Equal(t, read(t, a.dir+"/outbox.go"), a.block("go", "package main"))
	first := a.serve()
	db := rig.OpenGorm(t, sqlite.Open(rig.SQLiteDSN(a.dir+"/accounts.db")), gorm.Config{})
	count := func(where string) int {
		return rig.Scalar[int](t, db, "SELECT count(*) FROM outbox WHERE "+where)
	}

	a.post("/signup", "ada", http.StatusAccepted)
	a.post("/signup", "ada", http.StatusConflict)
	require.Equal(t, 1, count("type = 'welcome'"))
	rig.Await(t, "the welcome is sent", func() bool { return count("status = 'sent'") == 1 })

	// This request fails after it has enqueued its email.
	rig.Exec(t, db, "CREATE TRIGGER refuse BEFORE INSERT ON login_codes BEGIN SELECT raise(ABORT, 'no'); END")
	a.post("/login-code", "ada", http.StatusInternalServerError)
	require.Zero(t, count("type = 'login_code'"))
	rig.Exec(t, db, "DROP TRIGGER refuse")

	// Requests succeed during an outage, and their emails outlive the process.
	a.network.Refuse(true)
	a.network.Cut()
	a.post("/signup", "luz", http.StatusAccepted)
	a.post("/login-code", "ada", http.StatusAccepted)
	rig.Await(t, "both emails fail", func() bool { return count("failing_since IS NOT NULL") == 2 })
	require.NoError(t, first.Cmd.Process.Signal(syscall.SIGTERM))
	logs := first.exits(0)
	require.Equal(t, 2, count("status = 'pending'"))
	a.network.Refuse(false)
	second := a.serve()
	rig.Await(t, "both emails are sent", func() bool { return count("status = 'sent'") == 3 })

	// A stop waits for the email in flight, which would otherwise stay leased and be sent again.
	replied, reply := newGate(t)
	a.mail.onMail(func(receivedMail) error {
		<-replied
		return nil
	})
	a.post("/contact", "luz", http.StatusAccepted)
	rig.Await(t, "the question arrives", func() bool { return len(a.mail.received()) == 4 })
	require.NoError(t, second.Cmd.Process.Signal(syscall.SIGTERM))
	rig.Await(t, "the application stops listening", func() bool { return !listening(a.addr) })
	reply()
	logs += second.exits(0)
	require.Zero(t, count("status = 'processing' OR type = ''"))

	code := rig.Scalar[string](t, db, "SELECT code FROM login_codes")
	require.ElementsMatch(t, []receivedMail{
		{"ada@example.com", "Welcome", "Hello ada"},
		{"luz@example.com", "Welcome", "Hello luz"},
		{"ada@example.com", "Your login code", code},
		{"help@shop.example", "A question", "Any tea?"},
	}, a.mail.received())
	require.NotContains(t, logs, code)
	require.NotContains(t, logs, "@example.com")
}
