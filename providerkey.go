package outbox

import (
	"crypto/sha256"
	"encoding/hex"
	"strings"

	"github.com/google/uuid"
)

// maxProviderKey is the longest key that all known providers accept. Resend has the lowest limit.
const maxProviderKey = 256

var escapeTenant = strings.NewReplacer("%", "%25", ":", "%3A")

// providerKey returns the key by which a provider recognises a repeated request. It is the same for
// every attempt and worker. It is the message id, which no other message has in any outbox.
//
// key is the idempotency key of a message that commit be76d6c stored, and otherwise empty. Such a
// message may have been attempted with the provider key of that commit, so it keeps that:
// tenant:key, where the first colon always ends the tenant, or the SHA-256 hash of this text if a
// header cannot carry it. Only these keys are unique in no more than one table.
func providerKey(tenant, key, messageID string) string {
	if key == "" || fromSQL(messageID) {
		return messageID
	}
	full := escapeTenant.Replace(tenant) + ":" + key
	if len(full) <= maxProviderKey && visibleASCII(full) {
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

func visibleASCII(s string) bool {
	for i := 0; i < len(s); i++ {
		if s[i] < '!' || s[i] > '~' {
			return false
		}
	}
	return true
}
