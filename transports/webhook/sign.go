package webhook

import (
	"context"
	"crypto/ed25519"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/policy"
)

// The forms of a key in the specification of Standard Webhooks.
const (
	secretPrefix  = "whsec_"
	minSecret     = 24 // bytes
	maxSecret     = 64
	privatePrefix = "whsk_"
	publicPrefix  = "whpk_"
)

// sign sets the headers of Standard Webhooks: the message id, the time of the attempt and a
// signature for each secret, and returns the secrets. Without Config.Secrets, the request is not
// signed.
func (t *Transport) sign(
	ctx context.Context, h http.Header, d outbox.Delivery, body []byte,
) ([]string, error) {
	// A dot separates the id from the time in the signed text.
	if d.MessageID == "" || !printable(d.MessageID) || strings.ContainsAny(d.MessageID, " .") {
		return nil, refused("bad_message_id")
	}
	h.Set("webhook-id", d.MessageID)
	if t.cfg.Secrets == nil {
		return nil, nil
	}
	secrets, err := lookUp(ctx, d, "Secrets", t.cfg.Secrets)
	if err != nil {
		return nil, err
	}
	if len(secrets) == 0 {
		return nil, &policy.Failure{Category: policy.CategoryCredentials, Code: "no_secret"}
	}
	timestamp := strconv.FormatInt(time.Now().Unix(), 10)
	signatures := make([]string, len(secrets))
	for i, secret := range secrets {
		signature, ok := signWith(secret, d.MessageID+"."+timestamp+"."+string(body))
		if !ok {
			return nil, &policy.Failure{Category: policy.CategoryCredentials, Code: "bad_secret"}
		}
		signatures[i] = signature
	}
	h.Set("webhook-timestamp", timestamp)
	h.Set("webhook-signature", strings.Join(signatures, " "))
	return secrets, nil
}

// signWith returns the signature of a text, or false if the secret is not valid.
func signWith(secret, text string) (signature string, ok bool) {
	if encoded, private := strings.CutPrefix(secret, privatePrefix); private {
		key, err := base64.StdEncoding.DecodeString(encoded)
		if err != nil || len(key) != ed25519.PrivateKeySize {
			return "", false
		}
		signed := ed25519.Sign(key, []byte(text))
		return "v1a," + base64.StdEncoding.EncodeToString(signed), true
	}
	key, ok := decodeSecret(secret)
	mac := hmac.New(sha256.New, key)
	mac.Write([]byte(text))
	return "v1," + base64.StdEncoding.EncodeToString(mac.Sum(nil)), ok
}

// decodeSecret returns the key of a symmetric secret. A secret without the prefix comes from an
// earlier system. The libraries of Standard Webhooks decode its base64. If it is not base64, its
// text is the key.
func decodeSecret(secret string) (key []byte, ok bool) {
	text, standard := strings.CutPrefix(secret, secretPrefix)
	key, err := base64.StdEncoding.DecodeString(text)
	switch {
	case standard:
		return key, err == nil && len(key) >= minSecret && len(key) <= maxSecret
	case err != nil:
		key = []byte(secret)
	}
	return key, len(key) > 0 && !strings.HasPrefix(secret, publicPrefix)
}
