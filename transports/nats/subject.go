package nats

import (
	"strings"

	"github.com/nats-io/nats.go/jetstream"
)

// serverPrefixes are the prefixes of subjects that belong to the server and its clients. A message
// below $JS.API is a command, such as one that empties a stream. The other subjects carry replies,
// key-value entries and objects.
var serverPrefixes = []string{"$", "_INBOX", "_R_.", "_GR_."}

// ownPrefixes returns the prefixes that this connection uses instead of $JS.API and _INBOX, without
// a final dot.
func ownPrefixes(js jetstream.JetStream) []string {
	var prefixes []string
	if p := strings.TrimSuffix(js.Options().APIPrefix, "."); p != "" {
		prefixes = append(prefixes, p)
	}
	if conn := js.Conn(); conn != nil && conn.Opts.InboxPrefix != "" {
		prefixes = append(prefixes, strings.TrimSuffix(conn.Opts.InboxPrefix, "."))
	}
	return prefixes
}

// reserved reports whether subject belongs to the server or its clients.
func (t *Transport) reserved(subject string) bool {
	for _, prefix := range serverPrefixes {
		if strings.HasPrefix(subject, prefix) {
			return true
		}
	}
	for _, prefix := range t.ownPrefixes {
		if subject == prefix || strings.HasPrefix(subject, prefix+".") {
			return true
		}
	}
	return false
}

// maxSubject is the length of the longest subject, in bytes. By default, the server closes a
// connection that sends a control line over 4,096 bytes. The line also holds the reply subject and
// two sizes.
const maxSubject = 3800

// publishable reports whether subject is valid for publishing: it is not too long, and has no empty
// token, no wildcard and no white space.
func publishable(subject string) bool {
	for _, token := range strings.Split(subject, ".") {
		if token == "" || token == "*" || token == ">" || strings.ContainsFunc(token, blank) {
			return false
		}
	}
	return len(subject) <= maxSubject
}

// blank reports whether r is white space or a control character.
func blank(r rune) bool { return r <= ' ' || r == 0x7f }
