package smtp

import (
	"errors"
	"net/textproto"
	"regexp"
	"slices"
)

// A connection is spent if the server refuses every further email on it, but would accept them on
// a new one. No reply code means that, so the sender finds out by trying a new connection. Servers
// lock an account that logs in too often, so it does not try that twice for the same refusal.

// refusal is a reply without its text, which can differ for each email.
type refusal struct {
	at     stage
	code   int
	status string
}

// spent reports whether the email should be tried on a new connection after err.
func (c *conversation) spent(err error) bool {
	r, ok := c.curable(err)
	return ok && !slices.Contains(c.link.uncured, r)
}

// remember gives a new connection the uncured refusals of the one that it replaces, and adds err,
// the result of its first email.
func (c *conversation) remember(uncured []refusal, err error) {
	if c.link == nil {
		return
	}
	if r, ok := c.curable(err); ok && !slices.Contains(uncured, r) {
		uncured = append(uncured, r)
	}
	c.link.uncured = uncured
}

// curable returns the refusal of MAIL FROM, RCPT TO or DATA, and whether a new connection may cure
// it. No byte of the email has been written before such a refusal, so a repeat cannot double it.
func (c *conversation) curable(err error) (refusal, bool) {
	if err == nil || c.at < stageSender || c.at == stageEnd {
		return refusal{}, false
	}
	var said *textproto.Error
	if !errors.As(err, &said) || said.Code/100 < 4 {
		return refusal{}, false
	}
	r := newReply(c.at, said, c.to)
	return refusal{r.at, r.code, r.status}, r.mayConcernConnection()
}

var (
	// sessionText matches a reply that blames the connection, whatever its codes suggest.
	sessionText = regexp.MustCompile(`(?i)\b(per|this|one|single|current|same)[ -](smtp )?` +
		`(session|connection)\b|\b(session|connection)\b.{0,12}\blimit\b|\breconnect\b`)
	// addressStatus matches the enhanced codes about an address or a mailbox.
	addressStatus = regexp.MustCompile(`^.\.[12]\.`)
)

// mayConcernConnection reports whether the reply blames the connection, or names no other cause.
func (r reply) mayConcernConnection() bool {
	other := r.accountLimit() > 0 || r.aboutMessage() != "" || r.greylisted() || r.mailboxFull() ||
		addressStatus.MatchString(r.status)
	return !r.crowded() && (!other || sessionText.MatchString(r.text))
}
