package dashboard

import (
	"net/http"
	"net/http/httptest"
	"testing"
	"time"
	"unsafe"

	"github.com/gorm-outbox/outbox"
	"github.com/stretchr/testify/require"
)

// borrowed returns a string as Fiber does, and a function that gives its memory to another request.
func borrowed(text string) (_ string, reuse func()) {
	memory := []byte(text)
	return unsafe.String(&memory[0], len(memory)), func() { copy(memory, "Bearer of a secret") }
}

func TestTheActorOutlivesItsRequest(t *testing.T) {
	h, db := open(t, Options{Actor: func(r *http.Request) string { return r.Header.Get("X-User") }})
	enqueue(t, db, 1, outbox.Message{Topic: "email"})
	backdate(t, db, time.Minute)
	user, reuse := borrowed("annabel")
	w := request(h, http.MethodPost, "/cancel", hiddenFields(get(t, h, "/cancel?topic=email")), "X-User", user)
	require.Equal(t, http.StatusSeeOther, w.Code, w.Body)
	reuse()
	require.Contains(t, pageText(get(t, h, "/operations/1")), "annabel")
}

func TestACachedTopicOutlivesItsRequest(t *testing.T) {
	h, _ := open(t, Options{})
	r := httptest.NewRequest(http.MethodGet, "/topic", nil)
	query, reuse := borrowed("topic=email")
	r.URL.RawQuery = query
	h.ServeHTTP(httptest.NewRecorder(), r)
	reuse()
	require.Contains(t, h.tenants.topics, "email")
}
