package smtp

import (
	"errors"
	"regexp"
	"slices"
	"strconv"

	gomail "github.com/wneessen/go-mail/smtp"
)

// preference lists the mechanisms, the preferred one first.
var preference = []Mechanism{ScramSHA256, ScramSHA1, Plain, Login, CramMD5}

// choose returns a mechanism that the server offers, or "" if none is suitable.
func (c Config) choose(offered []string) Mechanism {
	wanted := preference
	switch {
	case c.Token != nil:
		wanted = []Mechanism{XOAuth2}
	case c.Mechanism != "":
		wanted = []Mechanism{c.Mechanism}
	}
	for _, m := range wanted {
		if slices.Contains(offered, string(m)) {
			return m
		}
	}
	return ""
}

// auth returns the implementation of a mechanism for one conversation, or nil if the mechanism is
// unknown. It allows unencrypted connections, because Config.problems and conversation.open already
// ensure that a password is sent unencrypted only where the configuration permits it.
func (c Config) auth(m Mechanism) gomail.Auth {
	const unencryptedToo = true
	switch m {
	case ScramSHA256:
		return scram{gomail.ScramSHA256Auth(c.Username, c.Password)}
	case ScramSHA1:
		return scram{gomail.ScramSHA1Auth(c.Username, c.Password)}
	case Plain:
		return gomail.PlainAuth("", c.Username, c.Password, c.Host, unencryptedToo)
	case Login:
		return gomail.LoginAuth(c.Username, c.Password, c.Host, unencryptedToo)
	case CramMD5:
		return gomail.CRAMMD5Auth(c.Username, c.Password)
	case XOAuth2:
		return gomail.XOAuth2Auth(c.Username, c.Password)
	default:
		return nil
	}
}

// secrets returns the credentials, and the forms in which PLAIN and XOAUTH2 send them.
func (c Config) secrets() []string {
	if c.Username == "" {
		return nil
	}
	return []string{
		c.Username, c.Password, "\x00" + c.Username + "\x00" + c.Password,
		"user=" + c.Username + "\x01auth=Bearer " + c.Password + "\x01\x01",
	}
}

// maxRounds is the maximum number of hash iterations that a server may ask for. They take about a
// tenth of a second, which no context can interrupt.
const maxRounds = 200_000

var (
	rounds     = regexp.MustCompile(`,i=([0-9]+)`)
	errTooMuch = errors.New("smtp: the server requested too many hash iterations")
)

// scram limits the number of hash iterations of a login.
type scram struct{ gomail.Auth }

// Next returns the response to a message from the server.
func (s scram) Next(fromServer []byte, more bool) ([]byte, error) {
	if asked := rounds.FindSubmatch(fromServer); more && asked != nil {
		if n, err := strconv.Atoi(string(asked[1])); err != nil || n > maxRounds {
			return nil, errTooMuch
		}
	}
	return s.Auth.Next(fromServer, more)
}
