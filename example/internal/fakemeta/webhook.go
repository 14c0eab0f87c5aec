package fakemeta

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"net/http"
	"strings"
	"time"
)

// Webhook is the application's endpoint for statuses and replies. Its methods return an error
// unless the application responds with 200.
type Webhook struct {
	URL    string // receives the requests
	Secret string // signs them
}

// Report posts the status of a message, with an error code unless that is zero.
func (h Webhook) Report(ctx context.Context, m Message, status string, code int) error {
	failures := ""
	if code != 0 {
		failures = fmt.Sprintf(`,"errors":[{"code":%d}]`, code)
	}
	return h.Post(ctx, fmt.Sprintf(`{"statuses":[{"id":%q,"status":%q,"timestamp":"%d",
		"biz_opaque_callback_data":%q%s}]}`,
		m.ID, status, time.Now().Unix(), m.Reference, failures))
}

// Reply posts a text from a customer, whose number has no plus sign.
func (h Webhook) Reply(ctx context.Context, id, from, text string) error {
	return h.Post(ctx, fmt.Sprintf(
		`{"messages":[{"id":%q,"from":%q,"type":"text","text":{"body":%q}}]}`, id, from, text))
}

// Post posts a change of the field "messages" with a JSON value.
func (h Webhook) Post(ctx context.Context, value string) error {
	body := `{"object":"whatsapp_business_account","entry":[{"changes":[` +
		`{"field":"messages","value":` + value + `}]}]}`
	mac := hmac.New(sha256.New, []byte(h.Secret))
	mac.Write([]byte(body))
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, h.URL, strings.NewReader(body))
	if err != nil {
		return err
	}
	request.Header.Set("X-Hub-Signature-256", "sha256="+hex.EncodeToString(mac.Sum(nil)))
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("the webhook responded with status %d", response.StatusCode)
	}
	return nil
}
