// Package keys derives the provider key of a message, and the keys of its routed copies.
package keys

import (
	"crypto/sha256"
	"encoding/hex"
	"strings"

	"github.com/google/uuid"
)

// SeedHeader is stored with each message whose id the application chose. Other messages can have
// the same id, so its random value makes the provider key unique. It is a header because claims
// return those anyway.
const SeedHeader = "outbox-key-seed"

// maxProviderKey is the longest key that all known providers accept. Resend has the lowest limit.
const maxProviderKey = 256

var escapeTenant = strings.NewReplacer("%", "%25", ":", "%3A")

// Provider returns the key by which a provider recognises a repeated request. It is the same for
// every attempt and worker. A generated message id serves as this key, because no other message
// has it in any outbox.
//
// seed is the value of [SeedHeader], or empty. The result also depends on the message id, so that
// it changes when a message is revised or copied.
//
// key is the idempotency key of a message that commit be76d6c stored, and otherwise empty. Such a
// message may have been attempted with the provider key of that commit, so it keeps that:
// tenant:key, where the first colon always ends the tenant, or the SHA-256 hash of this text if a
// header cannot carry it. Only these keys are unique in no more than one table.
func Provider(tenant, key, messageID, seed string) string {
	if seed != "" {
		return uuid.NewSHA1(uuid.Nil, []byte(messageID+seed)).String()
	}
	if key == "" || fromSQL(messageID) {
		return messageID
	}
	full := escapeTenant.Replace(tenant) + ":" + key
	if len(full) <= maxProviderKey && VisibleASCII(full) {
		return full
	}
	sum := sha256.Sum256([]byte(full))
	return hex.EncodeToString(sum[:])
}

// fromSQL reports whether a message id is a UUID that no release has made, because all use version
// 7. A row written by SQL otherwise looks like one of commit be76d6c.
func fromSQL(messageID string) bool {
	id, err := uuid.Parse(messageID)
	return err == nil && (id.Version() != 7 || id.String() != messageID)
}

// VisibleASCII reports whether s has only printable ASCII characters other than the space.
func VisibleASCII(s string) bool {
	for i := 0; i < len(s); i++ {
		if s[i] < '!' || s[i] > '~' {
			return false
		}
	}
	return true
}

// ForCopy returns key followed by a hash of itself and of the parts, of which only the last may
// contain NUL. It shortens key so that the result has at most limit characters. An empty key stays
// empty.
//
// The results are stored, so a change would make repeated requests enqueue their messages again.
func ForCopy(key string, limit int, parts ...string) string {
	if key == "" {
		return ""
	}
	sum := sha256.Sum256([]byte(key + "\x00" + strings.Join(parts, "\x00")))
	suffix := "#" + hex.EncodeToString(sum[:8])
	start := []rune(key)
	return string(start[:min(len(start), limit-len(suffix))]) + suffix
}
