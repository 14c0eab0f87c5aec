package message

import (
	"crypto/sha256"
	"encoding/hex"
)

const maxIdentifier = 128

// Identifier returns s as the id of a message group or a session, or for deduplication. These have
// up to 128 visible ASCII characters. It returns the hash of any other text.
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
