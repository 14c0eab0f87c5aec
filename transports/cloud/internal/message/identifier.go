package message

import (
	"crypto/sha256"
	"encoding/hex"
)

const maxIdentifier = 128

// Identifier returns s if it consists of 1 to 128 visible ASCII characters, and otherwise its hash.
// The result is valid as the ID of a message group or a session, and as a deduplication ID.
func Identifier(s string) *string {
	valid := s != "" && len(s) <= maxIdentifier
	for i := 0; i < len(s) && valid; i++ {
		valid = s[i] > ' ' && s[i] <= '~'
	}
	if !valid {
		sum := sha256.Sum256([]byte(s))
		s = hex.EncodeToString(sum[:])
	}
	return &s
}
