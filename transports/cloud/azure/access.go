package azure

import (
	"cmp"
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"net/url"
	"regexp"
	"strings"
	"time"
	"unicode"
)

// access is the address of an entity with the credentials for it.
type access struct {
	url          string
	keyName, key string
	token        func(context.Context) (string, error) // instead of a key
}

var (
	hostName   = regexp.MustCompile(`^[\w.-]+(:\d+)?$`)
	entityName = regexp.MustCompile(`^\w[\w.~-]*(/\w[\w.~-]*)*$`)
)

// accessOf validates the address and the credentials. Its errors quote none of them.
func accessOf(cfg Config) (access, error) {
	parts := partsOf(cfg.ConnectionString)
	host := strings.TrimSpace(cmp.Or(cfg.Namespace, parts["endpoint"]))
	host = strings.Trim(strings.TrimPrefix(strings.TrimPrefix(host, "sb:"), "https:"), "/")
	entity := cmp.Or(cfg.Entity, parts["entitypath"])
	a := access{
		url: "https://" + host + "/" + entity, token: cfg.Token,
		keyName: parts["sharedaccesskeyname"], key: parts["sharedaccesskey"],
	}
	switch {
	case (cfg.ConnectionString == "") == (cfg.Token == nil):
		return a, errors.New("set either ConnectionString, or Namespace and Token")
	case cfg.Token == nil && (a.keyName == "" || a.key == ""):
		return a, errors.New("ConnectionString needs SharedAccessKeyName and SharedAccessKey")
	case strings.EqualFold(parts["usedevelopmentemulator"], "true"):
		return a, errors.New("UseDevelopmentEmulator is not supported: the transport needs HTTPS")
	case !hostName.MatchString(host):
		return a, errors.New("the Namespace or Endpoint must be like shop.servicebus.windows.net")
	case !entityName.MatchString(entity):
		return a, errors.New("the Entity must be the name of a queue or a topic")
	}
	return a, nil
}

// partsOf returns the values of a connection string by their names in lower case. It removes what
// files of secrets leave around a value.
func partsOf(connection string) map[string]string {
	parts := map[string]string{}
	for part := range strings.SplitSeq(strings.Trim(connection, " \t\r\n\ufeff\"'"), ";") {
		name, value, _ := strings.Cut(part, "=")
		parts[strings.ToLower(strings.TrimSpace(name))] = strings.TrimSpace(value)
	}
	return parts
}

// signatureLife allows for a clock that is behind.
const signatureLife = time.Hour

// authorization returns the value of the header Authorization.
func (a access) authorization(ctx context.Context) (string, error) {
	if a.token == nil {
		return a.signature(time.Now().Add(signatureLife)), nil
	}
	token, err := a.token(ctx)
	token = strings.TrimSpace(token)
	if err != nil || token == "" || strings.ContainsFunc(token, unicode.IsControl) {
		return "", unauthorized("no_token") // the error may quote a secret
	}
	return "Bearer " + token, nil
}

// signature returns a shared access signature. The key looks like base64, but signs as a text.
func (a access) signature(expires time.Time) string {
	resource := strings.ToLower(url.QueryEscape(a.url))
	mac := hmac.New(sha256.New, []byte(a.key))
	_, _ = fmt.Fprintf(mac, "%s\n%d", resource, expires.Unix())
	return fmt.Sprintf("SharedAccessSignature sr=%s&sig=%s&se=%d&skn=%s", resource,
		url.QueryEscape(base64.StdEncoding.EncodeToString(mac.Sum(nil))), expires.Unix(),
		url.QueryEscape(a.keyName))
}
