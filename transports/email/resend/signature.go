package resend

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"
)

// The signature headers of Svix, which delivers Resend's webhooks.
const (
	idHeader        = "Svix-Id"
	timestampHeader = "Svix-Timestamp"
	signatureHeader = "Svix-Signature"
)

// tolerance is the maximum difference between the time of a signature and the current time. It
// limits how long a copied webhook can be replayed. A replay within that time changes nothing.
const tolerance = 5 * time.Minute

// minSecret is the minimum length of a secret in bytes. With an empty secret, anybody could sign a
// webhook.
const minSecret = 16

type signingKey []byte

// parseSecrets decodes secrets, which consist of "whsec_" and base64. Its errors do not quote them.
func parseSecrets(secrets []string) ([]signingKey, error) {
	if len(secrets) == 0 {
		return nil, errors.New("no secret is set in Secrets")
	}
	var problems []error
	keys := make([]signingKey, len(secrets))
	for i, secret := range secrets {
		encoded, ok := strings.CutPrefix(secret, "whsec_")
		key, err := base64.StdEncoding.DecodeString(encoded)
		if !ok || err != nil || len(key) < minSecret {
			problems = append(
				problems,
				fmt.Errorf(
					"entry %d of Secrets must be whsec_ and the base64 of at least %d bytes", i,
					minSecret,
				),
			)
		}
		keys[i] = key
	}
	return keys, errors.Join(problems...)
}

var (
	errUnsigned = errors.New("no usable signature")
	errStale    = errors.New("signed too long ago, or in the future")
	errForged   = errors.New("wrong signature")
)

// verify checks the signature of id, timestamp and body. A signature consists of "v1," and the
// base64 of an HMAC-SHA256. The header may contain several signatures, and those of other versions
// are ignored.
func verify(keys []signingKey, header http.Header, body []byte, now time.Time) error {
	id, timestamp := header.Get(idHeader), header.Get(timestampHeader)
	seconds, err := strconv.ParseInt(timestamp, 10, 64)
	if err != nil || id == "" {
		return errUnsigned
	}
	signedAt := time.Unix(seconds, 0)
	if signedAt.Before(now.Add(-tolerance)) || signedAt.After(now.Add(tolerance)) {
		return errStale
	}
	for _, key := range keys {
		mac := hmac.New(sha256.New, key)
		mac.Write([]byte(id + "." + timestamp + "."))
		mac.Write(body)
		expected := mac.Sum(nil)
		for _, signature := range strings.Fields(header.Get(signatureHeader)) {
			encoded, ok := strings.CutPrefix(signature, "v1,")
			given, err := base64.StdEncoding.DecodeString(encoded)
			if ok && err == nil && hmac.Equal(given, expected) {
				return nil
			}
		}
	}
	return errForged
}
