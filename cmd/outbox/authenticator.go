package main

import (
	"crypto/rand"
	"crypto/subtle"
	"io"
	"net"
	"net/http"
	"net/url"
	"strconv"
	"sync/atomic"
)

// authenticator serves the pages only to the browser that has opened the URL with the token,
// because other users and programs of the machine can reach the port, too.
type authenticator struct {
	pages   http.Handler
	host    string // in the URL
	port    string
	token   string // in the URL; it works once, because histories and logs keep URLs
	used    atomic.Bool
	session string // in the cookie
}

// newAuthenticator returns the authenticator of a server that listens at the host, or on all
// addresses.
func newAuthenticator(host string, port int, pages http.Handler) *authenticator {
	if host == "" || net.ParseIP(host).IsUnspecified() {
		host = "localhost"
	}
	return &authenticator{
		pages: pages, host: host, port: strconv.Itoa(port),
		token: rand.Text(), session: rand.Text(),
	}
}

// url returns the URL that begins a session.
func (a *authenticator) url() string {
	return "http://" + net.JoinHostPort(a.host, a.port) + "/?token=" + a.token
}

func (a *authenticator) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	token := r.URL.Query().Get("token")
	switch {
	case !a.serves(r.Host):
		http.Error(
			w, "outbox serve: open it as localhost or by its IP address, or set --listen to this "+
				"host", http.StatusMisdirectedRequest,
		)
	case a.hasSession(r) && token == "":
		a.pages.ServeHTTP(w, r)
	case a.hasSession(r), equal(token, a.token) && a.used.CompareAndSwap(false, true):
		a.begin(w)
	default:
		http.Error(
			w, "outbox serve: open the URL that the command printed. It works only once. To use "+
				"another browser, restart the command.", http.StatusForbidden,
		)
	}
}

// serves reports whether the Host header of a request may name this server. A site can make its own
// domain resolve to this machine and read the pages from there. It cannot do that with an IP
// address or with localhost.
func (a *authenticator) serves(hostport string) bool {
	host := (&url.URL{Host: hostport}).Hostname()
	return host == a.host || host == "localhost" || net.ParseIP(host) != nil
}

// cookie returns the name of the cookie. Browsers send a cookie to all ports of a host, so servers
// on two ports need two names.
func (a *authenticator) cookie() string { return "outbox_" + a.port }

func (a *authenticator) hasSession(r *http.Request) bool {
	cookie, err := r.Cookie(a.cookie())
	return err == nil && equal(cookie.Value, a.session)
}

func equal(a, b string) bool { return subtle.ConstantTimeCompare([]byte(a), []byte(b)) == 1 }

// begin sets the cookie and opens the URL without the token. It does not redirect: a browser that
// comes from a link on another site would follow the redirect without the cookie.
func (a *authenticator) begin(w http.ResponseWriter) {
	http.SetCookie(w, &http.Cookie{
		Name: a.cookie(), Value: a.session, Path: "/", HttpOnly: true,
		SameSite: http.SameSiteStrictMode,
	})
	header := w.Header()
	header.Set("Refresh", "0; url=./")
	header.Set("Cache-Control", "no-store")
	header.Set("Referrer-Policy", "no-referrer")
	header.Set("Content-Type", "text/html; charset=utf-8")
	// Without an icon, a browser asks for /favicon.ico unless it has left the page by then.
	_, _ = io.WriteString(w, `<!doctype html><title>Outbox</title><link rel="icon" href="data:,">`+
		`<a href="./">Open the outbox</a>`)
}
