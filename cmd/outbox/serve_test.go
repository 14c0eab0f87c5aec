package main

import (
	"bufio"
	"encoding/json"
	"io"
	"net"
	"net/http"
	"net/http/cookiejar"
	"net/http/httptest"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
)

// served is a running "outbox serve".
type served struct {
	*rig
	url     string
	process *exec.Cmd
	stderr  strings.Builder
}

// serve starts the command as a process of its own, and waits for its URL.
func (r *rig) serve(flags ...string) *served {
	r.Helper()
	self, err := os.Executable()
	require.NoError(r, err)
	args := append([]string{"serve", "--listen", "127.0.0.1:0", "--json"}, flags...)
	s := &served{rig: r, process: exec.CommandContext(r.Context(), self, r.args(args)...)}
	s.process.Env = append(os.Environ(), asCommand+"=1", "DATABASE_URL="+r.dsn)
	s.process.Stderr = &s.stderr
	stdout, err := s.process.StdoutPipe()
	require.NoError(r, err)
	require.NoError(r, s.process.Start())
	var printed struct{ URL string }
	if err := json.NewDecoder(bufio.NewReader(stdout)).Decode(&printed); err != nil {
		_ = s.process.Wait()
		require.NoError(r, err, s.stderr.String())
	}
	s.url = printed.URL
	return s
}

// get returns the status and the body of a page.
func (s *served) get(client *http.Client, url string) (int, string) {
	s.Helper()
	answer, err := client.Get(url)
	require.NoError(s, err)
	defer answer.Body.Close()
	body, err := io.ReadAll(answer.Body)
	require.NoError(s, err)
	return answer.StatusCode, string(body)
}

func TestServe(t *testing.T) {
	each(t, func(r *rig) {
		r.enqueue(mails(1)...)
		s := r.serve()
		jar, err := cookiejar.New(nil)
		require.NoError(r, err)
		browser, stranger := &http.Client{Jar: jar}, &http.Client{}
		home, _, _ := strings.Cut(s.url, "?")

		status, _ := s.get(browser, home)
		require.Equal(r, http.StatusForbidden, status)
		status, _ = s.get(browser, s.url)
		require.Equal(r, http.StatusOK, status)
		status, body := s.get(browser, home)
		require.Equal(r, http.StatusOK, status)
		require.Contains(r, body, "email")
		status, body = s.get(stranger, s.url)
		require.Equal(r, http.StatusForbidden, status)
		require.Contains(r, body, "It works only once")

		require.NoError(r, s.process.Process.Signal(syscall.SIGINT))
		require.NoError(r, s.process.Wait(), "exit code after an interrupt")
		require.Empty(r, s.stderr.String())
	})
}

func TestServeSeveralDatabases(t *testing.T) {
	each(t, func(r *rig) {
		r.enqueue(mails(1)...)
		other := "sqlite:" + r.TempDir() + "/other.db"
		require.Equal(r, exitOK, invoke(r.Context(), other, r.args([]string{"migrate"})...).code)
		s := r.serve("--dsn", r.dsn, "--dsn", other)
		jar, err := cookiejar.New(nil)
		require.NoError(r, err)
		browser := &http.Client{Jar: jar}
		s.get(browser, s.url)
		home, _, _ := strings.Cut(s.url, "?")
		status, body := s.get(browser, home)
		require.Equal(r, http.StatusOK, status)
		require.Contains(r, body, "email")
		require.Contains(r, body, "other.db")
		require.NoError(r, s.process.Process.Signal(syscall.SIGINT))
		require.NoError(r, s.process.Wait())
	})
}

// TestServeFails checks errors that the command must report before anybody opens the URL.
func TestServeFails(t *testing.T) {
	each(t, func(r *rig) {
		listener, err := net.Listen("tcp", "127.0.0.1:0")
		require.NoError(r, err)
		defer listener.Close()
		got := r.exits(exitFailed, "serve", "--listen", listener.Addr().String())
		require.Contains(r, got.stderr, "address already in use")
		require.Empty(r, got.stdout)
	})
}

func TestOnlyOneBrowserGetsIn(t *testing.T) {
	pages := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { _, _ = io.WriteString(w, "page") })
	for host, url := range map[string]string{
		"127.0.0.1": "http://127.0.0.1:8025/", "::1": "http://[::1]:8025/", "": "http://localhost:8025/",
		"0.0.0.0": "http://localhost:8025/", "ops.example": "http://ops.example:8025/",
	} {
		a := newAuthenticator(host, 8025, pages)
		require.Equal(t, url+"?token="+a.token, a.url())
	}

	a := newAuthenticator("ops.example", 8025, pages)
	ask := func(url, cookie string) *http.Response {
		r := httptest.NewRequest(http.MethodGet, url, nil)
		if cookie != "" {
			r.AddCookie(&http.Cookie{Name: a.cookie(), Value: cookie})
		}
		w := httptest.NewRecorder()
		a.ServeHTTP(w, r)
		return w.Result()
	}
	for host, status := range map[string]int{
		"127.0.0.1:8025": http.StatusOK, "[::1]:9000": http.StatusOK, "localhost": http.StatusOK,
		"ops.example:8025": http.StatusOK, "evil.example:8025": http.StatusMisdirectedRequest,
		"127.0.0.1.evil.example": http.StatusMisdirectedRequest, "localhost.evil.example": http.StatusMisdirectedRequest,
	} {
		require.Equal(t, status, ask("http://"+host+"/messages", a.session).StatusCode, host)
	}
	const home = "http://localhost:8025/"
	require.Equal(t, http.StatusForbidden, ask(home, "").StatusCode)
	require.Equal(t, http.StatusForbidden, ask(home, a.token).StatusCode)
	require.Equal(t, http.StatusForbidden, ask(home+"?token=wrong", "").StatusCode)
	first := ask(home+"?token="+a.token, "")
	require.Equal(t, http.StatusOK, first.StatusCode)
	require.Equal(t, a.cookie()+"="+a.session+"; Path=/; HttpOnly; SameSite=Strict", first.Header.Get("Set-Cookie"))
	page, err := io.ReadAll(first.Body)
	require.NoError(t, err)
	require.Contains(t, string(page), `<link rel="icon"`, "or the browser asks for /favicon.ico")
	require.Equal(t, http.StatusForbidden, ask(home+"?token="+a.token, "").StatusCode, "the second time")
	again := ask(home+"?token="+a.token, a.session)
	require.Equal(t, "0; url=./", again.Header.Get("Refresh"), "the same browser may open the URL again")
}
