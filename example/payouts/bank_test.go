package payouts

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox/policy"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const (
	keyLife   = 24 * time.Hour // after that, the fake bank pays again for the same key
	lookupLag = 2 * time.Hour  // until then, its lookup does not show a transfer
)

// fakeBank serves the API of HTTPBank. It keeps the rule of Bank, and promises nothing more.
type fakeBank struct {
	t *testing.T

	mu        sync.Mutex
	now       time.Duration
	transfers []fakeTransfer
	faults    faults
}

// faults replace the bank's responses. Those that are nil do not occur.
type faults struct {
	beforePaying http.HandlerFunc // responds in place of a payment, without looking at the key
	afterPaying  http.HandlerFunc // responds once the payment has been made
	lookup       http.HandlerFunc // responds in place of the lookup
}

type fakeTransfer struct {
	ID        string `json:"id"`
	Reference string `json:"reference"`
	IBAN      string `json:"iban"`
	Cents     int64  `json:"cents"`

	key    string
	madeAt time.Duration
}

func respond(status int, body string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(status)
		_, _ = io.WriteString(w, body) // the client may be gone
	}
}

var (
	timeout = respond(http.StatusGatewayTimeout, "")
	refusal = respond(http.StatusUnprocessableEntity, "")
	outage  = faults{beforePaying: timeout, lookup: timeout}
)

// cutOff promises a longer body than it sends.
func cutOff(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Content-Length", "100")
	respond(http.StatusOK, "[")(w, r)
}

func (b *fakeBank) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.Method == http.MethodPost {
		b.pay(r)(w, r)
	} else {
		b.find(r)(w, r)
	}
}

func (b *fakeBank) pay(r *http.Request) http.HandlerFunc {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.faults.beforePaying != nil {
		return b.faults.beforePaying
	}
	made := b.transferFor(r)
	if b.faults.afterPaying != nil {
		return b.faults.afterPaying
	}
	return b.success(made)
}

// transferFor makes a transfer, unless the bank remembers the request's key.
func (b *fakeBank) transferFor(r *http.Request) fakeTransfer {
	key := r.Header.Get("Idempotency-Key")
	for _, earlier := range b.transfers {
		if key != "" && earlier.key == key && b.now-earlier.madeAt < keyLife {
			return earlier
		}
	}
	made := fakeTransfer{ID: fmt.Sprint("tr_", len(b.transfers)+1), key: key, madeAt: b.now}
	assert.NoError(b.t, json.NewDecoder(r.Body).Decode(&made))
	b.transfers = append(b.transfers, made)
	return made
}

func (b *fakeBank) find(r *http.Request) http.HandlerFunc {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.faults.lookup != nil {
		return b.faults.lookup
	}
	found := []fakeTransfer{}
	for _, made := range b.transfers {
		if made.Reference == r.FormValue("reference") && b.now-made.madeAt >= lookupLag {
			found = append(found, made)
		}
	}
	return b.success(found)
}

func (b *fakeBank) success(answer any) http.HandlerFunc {
	body, err := json.Marshal(answer)
	assert.NoError(b.t, err)
	return respond(http.StatusOK, string(body))
}

func (b *fakeBank) set(f faults) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.faults = f
}

func (b *fakeBank) elapse(d time.Duration) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.now += d
}

// paidTo returns the transfers to an account.
func (b *fakeBank) paidTo(iban string) (found []fakeTransfer) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, made := range b.transfers {
		if made.IBAN == iban {
			found = append(found, made)
		}
	}
	return found
}

func TestHTTPBankTrustsOnlyCompleteResponses(t *testing.T) {
	responding := func(status int, body string) Bank {
		server := httptest.NewServer(respond(status, body))
		t.Cleanup(server.Close)
		return HTTPBank{URL: server.URL, Client: server.Client()}
	}
	ctx, p := t.Context(), Payout{ID: "1"}

	for _, body := range []string{"", "<html>", "null", "{}", "[{}]", "["} {
		_, err := responding(http.StatusOK, body).Find(ctx, p)
		require.Equal(t, brokenResponse, policy.FailureOf(err).Code, body)
		_, err = responding(http.StatusOK, body).Pay(ctx, p)
		require.Equal(t, brokenResponse, policy.FailureOf(err).Code, body)
		require.True(t, policy.FailureOf(err).OutcomeUnknown, body)
	}
	for _, status := range []int{http.StatusNotFound, http.StatusUnprocessableEntity} {
		_, err := responding(status, "[]").Find(ctx, p)
		require.Error(t, err, status)
	}
	_, err := responding(http.StatusUnprocessableEntity, "").Pay(ctx, p)
	require.ErrorIs(t, err, ErrRefused)

	for body, want := range map[string]string{`[]`: "", `[{"id":"tr_1"}]`: "tr_1"} {
		id, err := responding(http.StatusOK, body).Find(ctx, p)
		require.NoError(t, err)
		require.Equal(t, want, id)
	}
}

func TestHTTPBankFollowsNoRedirect(t *testing.T) {
	mux := http.NewServeMux()
	mux.Handle("/transfers", http.RedirectHandler("/all", http.StatusSeeOther))
	mux.Handle("/all", respond(http.StatusOK, `[{"id": "tr_of_another_payout"}]`))
	server := httptest.NewServer(mux)
	defer server.Close()
	bank := HTTPBank{URL: server.URL, Client: server.Client()}

	_, err := bank.Find(t.Context(), Payout{ID: "1"})
	require.Equal(t, "303", policy.FailureOf(err).Code)

	_, err = bank.Pay(t.Context(), Payout{ID: "1"})
	require.True(t, policy.FailureOf(err).OutcomeUnknown)
}
