package webhook

import (
	"context"
	"crypto/ed25519"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"net/http"
	"slices"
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
	secrets, err := lookUp(ctx, d, "Secrets", "secrets_error", t.cfg.Secrets)
	if err != nil {
		return nil, err
	}
	if len(secrets) == 0 {
		return nil, cannotSign("no_secret")
	}
	var endpointID string
	if slices.ContainsFunc(secrets, isPrivateKey) {
		if endpointID, err = t.endpointID(ctx, d); err != nil {
			return nil, err
		}
	}
	timestamp := strconv.FormatInt(time.Now().Unix(), 10)
	signatures := make([]string, len(secrets))
	for i, secret := range secrets {
		signature, ok := signWith(secret, endpointID, d.MessageID+"."+timestamp+"."+string(body))
		if !ok {
			return nil, cannotSign("bad_secret")
		}
		signatures[i] = signature
	}
	h.Set("webhook-timestamp", timestamp)
	h.Set("webhook-signature", strings.Join(signatures, " "))
	return secrets, nil
}

// cannotSign returns the failure of a message that has to wait until its endpoint's settings are
// corrected.
func cannotSign(code string) error {
	return &policy.Failure{Category: policy.CategoryCredentials, Code: code}
}

// endpointID returns the ID that binds a signature by a private key to one endpoint.
func (t *Transport) endpointID(ctx context.Context, d outbox.Delivery) (string, error) {
	if t.cfg.EndpointID == nil {
		return "", cannotSign("no_endpoint_id")
	}
	id, err := lookUp(ctx, d, "EndpointID", "endpoint_id_error", t.cfg.EndpointID)
	switch {
	case err != nil:
		return "", err
	case id == "":
		return "", cannotSign("no_endpoint_id")
	case strings.Contains(id, "."): // a dot ends it in the signed text
		return "", cannotSign("bad_endpoint_id")
	}
	return id, nil
}

func isPrivateKey(secret string) bool { return strings.HasPrefix(secret, privatePrefix) }

// signWith returns the signature of a text, or false if the secret is not valid. Only a private key
// also signs the endpoint's ID.
func signWith(secret, endpointID, text string) (signature string, ok bool) {
	if isPrivateKey(secret) {
		key, ok := decodePrivateKey(secret)
		if !ok {
			return "", false
		}
		hash := sha256.Sum256([]byte(endpointID + "." + text))
		return "v2a," + base64.StdEncoding.EncodeToString(ed25519.Sign(key, hash[:])), true
	}
	key, ok := decodeSecret(secret)
	mac := hmac.New(sha256.New, key)
	mac.Write([]byte(text))
	return "v1," + base64.StdEncoding.EncodeToString(mac.Sum(nil)), ok
}

// decodePrivateKey accepts the specification's seed, or the seed followed by its public key. With
// any other second half, the endpoint would have a key that verifies nothing.
func decodePrivateKey(secret string) (key ed25519.PrivateKey, ok bool) {
	given, err := base64.StdEncoding.DecodeString(strings.TrimPrefix(secret, privatePrefix))
	if err != nil || len(given) < ed25519.SeedSize {
		return nil, false
	}
	key = ed25519.NewKeyFromSeed(given[:ed25519.SeedSize])
	return key, len(given) == ed25519.SeedSize || key.Equal(ed25519.PrivateKey(given))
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
