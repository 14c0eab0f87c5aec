// Package copykey derives the keys of a message's routed copies.
package copykey

import (
	"crypto/sha256"
	"encoding/hex"
	"strings"
)

// hashLength is the number of hexadecimal digits at the end of a copy's key.
const hashLength = 16

// maxStem is the number of characters that remain of a key's 200 before "#" and the hash.
const maxStem = 200 - 1 - hashLength

// ForCopy returns the key of a routed copy: the prefix from [OfCopies], followed by a hash of the
// key and of the parts, of which only the last may contain NUL. An empty key stays empty.
//
// The results are stored, so a change would make repeated requests enqueue their messages again.
func ForCopy(key string, parts ...string) string {
	if key == "" {
		return ""
	}
	prefix, _ := OfCopies(key)
	return prefix + Hash(key+"\x00"+strings.Join(parts, "\x00"))
}

// OfCopies returns how the keys of all copies of a message begin, and how many hexadecimal digits
// follow. The prefix is the message's key and "#". If that leaves no room for the digits, the end
// of the key is replaced by a hash of the whole key, so that long keys that begin alike still have
// different prefixes.
func OfCopies(key string) (prefix string, digits int) {
	if stem := []rune(key); len(stem) > maxStem {
		key = string(stem[:maxStem-1-hashLength]) + "#" + Hash(key)
	}
	return key + "#", hashLength
}

// Original returns a key for which [OfCopies] matches key and the keys of the other copies of its
// message. That is key itself unless it comes from ForCopy.
func Original(key string) string {
	i := len(key) - 1 - hashLength
	if i < 1 || key[i] != '#' || strings.Trim(key[i+1:], "0123456789abcdef") != "" {
		return key
	}
	return key[:i]
}

// Former returns the other stored form of the key for which ForCopy has returned derived. It
// differs only for a key that has to be shortened, which in that form is simply cut off.
func Former(key, derived string) string {
	stem := []rune(key)
	if len(stem) <= maxStem {
		return derived
	}
	return string(stem[:maxStem]) + derived[len(derived)-1-hashLength:]
}

// Hash returns the hexadecimal digits that stand for s in a key.
func Hash(s string) string {
	sum := sha256.Sum256([]byte(s))
	return hex.EncodeToString(sum[:hashLength/2])
}
