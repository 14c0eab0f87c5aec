// Package testresend is a mock of Resend's API, for tests. It follows Resend's reference and the
// tests of its SDKs. What no source settles is a field of [Rules].
package testresend

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"
)

// Rules say how an account behaves. The zero value accepts every well-formed email.
type Rules struct {
	Unverified []string // the domains from which the account may not send
	PerSecond  int      // the limit on requests; zero: none

	ValidatesFirst bool // a request is validated before its key is looked up
	RefusalUsesKey bool // a refusal is stored under its key, like an acceptance
	ModeIsIdentity bool // a repeat in another validation mode counts as another request
	// Permissive ignores the validation mode, and treats every batch as a permissive one.
	Permissive bool
}

// Account is an [http.Handler] that serves the API of one account. It checks no API key. The zero
// value is ready to use.
type Account struct {
	mu        sync.Mutex
	rules     Rules
	emails    []Email
	responses map[string]stored // by idempotency key
	recent    []time.Time       // when the requests of the last second were admitted
}

// response is the status and the body of a response.
type response struct {
	status int
	body   any
}

// stored is a response that is repeated for the same request.
type stored struct {
	response
	request string
}

func refusal(status int, name, message string) response {
	return response{status, map[string]any{"statusCode": status, "name": name, "message": message}}
}

// Set replaces the account's rules.
func (a *Account) Set(rules Rules) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.rules = rules
}

// Emails returns the emails that have been given an ID, in order.
func (a *Account) Emails() []Email {
	a.mu.Lock()
	defer a.mu.Unlock()
	return slices.Clone(a.emails)
}

// ServeHTTP serves POST /emails, POST /emails/batch, GET /emails and GET /emails/{id}.
func (a *Account) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body) // an incomplete body is refused as invalid JSON
	a.mu.Lock()
	defer a.mu.Unlock()
	var result response
	switch {
	case a.throttles():
		w.Header().Set("Retry-After", "1")
		result = refusal(http.StatusTooManyRequests, "rate_limit_exceeded", "Too many requests.")
	case r.Method == http.MethodGet && r.URL.Path == "/emails":
		result = response{http.StatusOK, map[string]any{"data": a.emails}}
	case r.Method == http.MethodGet:
		result = a.get(strings.TrimPrefix(r.URL.Path, "/emails/"))
	default:
		result = a.post(r, string(body))
	}
	w.WriteHeader(result.status)
	_ = json.NewEncoder(w).Encode(result.body) // the client may have gone
}

func (a *Account) throttles() bool {
	old := func(t time.Time) bool { return time.Since(t) >= time.Second }
	a.recent = slices.DeleteFunc(a.recent, old)
	if a.rules.PerSecond > 0 && len(a.recent) >= a.rules.PerSecond {
		return true
	}
	a.recent = append(a.recent, time.Now())
	return false
}

func (a *Account) get(id string) response {
	at := slices.IndexFunc(a.emails, func(e Email) bool { return e.ID == id })
	if at < 0 {
		return refusal(http.StatusNotFound, "not_found", "Email not found.")
	}
	return response{http.StatusOK, a.emails[at]}
}

func (a *Account) post(r *http.Request, body string) response {
	key, mode := r.Header.Get("Idempotency-Key"), r.Header.Get("X-Batch-Validation")
	batch := strings.HasSuffix(r.URL.Path, "/batch")
	emails, err := decode(body, batch)
	if err != nil {
		return refusal(http.StatusBadRequest, "validation_error", "The body is not valid JSON.")
	}
	if a.rules.ModeIsIdentity && batch {
		body += mode
	}
	var result *response
	if permissive := batch && (mode == "permissive" || a.rules.Permissive); !permissive {
		result = a.validate(emails)
	}
	before, repeat := a.responses[key]
	switch {
	case repeat && result != nil && a.rules.ValidatesFirst:
		return *result
	case repeat && before.request == body:
		return before.response
	case repeat:
		return refusal(http.StatusConflict, "invalid_idempotent_request", "The body has changed.")
	case result == nil:
		result = &response{http.StatusOK, a.accept(key, emails, batch)}
	case !a.rules.RefusalUsesKey:
		return *result
	}
	if a.responses == nil {
		a.responses = map[string]stored{}
	}
	a.responses[key] = stored{*result, body}
	return *result
}

// validate returns the refusal of a single email or a strict batch, or nil.
func (a *Account) validate(emails []Email) *response {
	var r response
	switch bad := slices.IndexFunc(emails, Email.malformed); {
	case bad >= 0:
		r = refusal(http.StatusUnprocessableEntity, "validation_error",
			"Invalid `"+emails[bad].malformedField()+"` field. An address is malformed.")
	case slices.ContainsFunc(emails, a.rules.forbids):
		r = refusal(http.StatusForbidden, "validation_error", "The domain is not verified.")
	default:
		return nil
	}
	return &r
}

// accept keeps the emails and returns the body of the response. Bad ones get here only in a
// permissive batch, which omits a malformed email, but gives a forbidden one an ID and drops it.
func (a *Account) accept(key string, emails []Email, batch bool) any {
	data, omitted := []map[string]any{}, []map[string]any{}
	for i, e := range emails {
		if e.malformed() {
			omitted = append(omitted, map[string]any{"index": i, "message": "invalid address"})
			continue
		}
		e.ID, e.LastEvent, e.Batched = "mail-"+key, "delivered", batch
		if batch {
			e.ID += fmt.Sprint("-", i)
		}
		if a.rules.forbids(e) {
			e.LastEvent = "failed"
		}
		a.emails = append(a.emails, e)
		data = append(data, map[string]any{"id": e.ID})
	}
	if !batch {
		return data[0]
	}
	return map[string]any{"data": data, "errors": omitted}
}
