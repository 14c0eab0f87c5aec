package reset

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/example/encryption"
	"github.com/gorm-outbox/outbox/transports/email"
	"gorm.io/gorm"
)

// sealedRequest also has the token, which cannot be recovered from its hash.
type sealedRequest struct {
	request
	Token encryption.Sealed[string] `json:"token"`
}

// RequestHashed is like Request, but stores only the token's hash, and encrypts the token in the
// payload. Never create the token during delivery: if the provider's response is lost, the retry
// would void the link that has arrived.
func RequestHashed(tx *gorm.DB, keys encryption.Keys, userID int64) error {
	token := rand.Text()
	user, err := renew(tx, userID, Hash(token))
	if err != nil {
		return err
	}
	sealed, err := encryption.Seal(keys, token, user.Email)
	if err != nil {
		return err
	}
	return enqueue(tx, user, sealedRequest{request{user.ID, user.ResetID}, sealed})
}

// RenderHashed is like Render, for the messages of RequestHashed.
func RenderHashed(keys encryption.Keys) email.Render {
	return func(_ context.Context, d outbox.Delivery) (email.Message, error) {
		r, err := outbox.Decode[sealedRequest](d)
		if err != nil {
			return email.Message{}, err
		}
		token, err := r.Token.Open(keys, d)
		if err != nil {
			return email.Message{}, err
		}
		return message(token), nil
	}
}

// Hash returns what is stored for a token.
func Hash(token string) string {
	sum := sha256.Sum256([]byte(token))
	return hex.EncodeToString(sum[:])
}
