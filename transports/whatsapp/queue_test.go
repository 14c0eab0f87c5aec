package whatsapp_test

import (
	"context"
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/gorm-outbox/outbox/transports/transporttest"
	"github.com/gorm-outbox/outbox/transports/whatsapp"
	"github.com/stretchr/testify/require"
)

func TestKapsosQueueTakesSeveralMessages(t *testing.T) {
	d := newDouble(t)
	transport := at(t, whatsapp.CloudConfig{BaseURL: d.URL, Queue: true}).(interface {
		SendBatch(ctx context.Context, ds []outbox.Delivery) []outbox.BatchResult
	})
	d.answers(says(http.StatusAccepted,
		`{"messages":[{"status":"queued"},{"status":"refused","error":{"code":132000}},{"status":"queued"}]}`))
	ds := []outbox.Delivery{delivery, delivery, delivery, delivery}
	ds[1].Recipient = "nobody"

	results := transport.SendBatch(t.Context(), ds)

	require.NoError(t, results[0].Err)
	require.Equal(t, "invalid_number", failure(t, results[1].Err).Code)
	require.Equal(t, "132000", failure(t, results[2].Err).Code)
	require.NoError(t, results[3].Err)
	require.Len(t, d.requests(), 1)
	var body struct{ Messages []json.RawMessage }
	require.NoError(t, json.Unmarshal(d.requests()[0].body, &body))
	require.Len(t, body.Messages, 3)
}

func TestOnlyQueuedCountsAsSent(t *testing.T) {
	d := newDouble(t)
	transport := at(t, whatsapp.CloudConfig{BaseURL: d.URL, Queue: true})
	for _, body := range []string{
		"", `{"messages":[{"sta`, `{"messages":[]}`, `{"messages":[{"status":"rejected","errors":[{"message":"no"}]}]}`,
	} {
		d.answers(says(http.StatusAccepted, body))
		_, err := transport.Send(t.Context(), delivery)
		require.True(t, failure(t, err).OutcomeUnknown, body)
	}
}

func TestAConflictOrAnUnknownStatusIsRetried(t *testing.T) {
	d := newDouble(t)
	transport := at(t, whatsapp.CloudConfig{BaseURL: d.URL})
	for _, status := range []int{http.StatusConflict, http.StatusLocked} {
		d.answers(says(status, `{"error":"Another message is in flight."}`))
		_, err := transport.Send(t.Context(), delivery)
		require.Equal(t, policy.Transient, policy.Classify(err), status)
		require.Equal(t, status == http.StatusConflict, failure(t, err).RetryAlone)
	}
}

func TestContractOfTheQueue(t *testing.T) {
	transporttest.Run(t, transporttest.Case{
		Delivery: delivery, NoID: true,
		New: func(t *testing.T) (outbox.Transport, *transporttest.Provider) {
			q := &kapsoQueue{}
			server := httptest.NewServer(q)
			t.Cleanup(server.Close)
			mode := func(mode string) func() { return func() { q.mode.Store(mode) } }
			fault := func(mode string) func(*outbox.Delivery) { return func(*outbox.Delivery) { q.mode.Store(mode) } }
			return at(t, whatsapp.CloudConfig{BaseURL: server.URL, Queue: true}), &transporttest.Provider{
				Accept: mode(""), Refuse: mode("refuse"), Fail: mode("fail"), Hang: mode("hang"),
				Keys: func() []string { return q.get(&q.keys) },
				Batch: &transporttest.BatchFaults{
					Copies: func(d outbox.Delivery) int {
						return strings.Count(strings.Join(q.get(&q.queued), " "), d.Reference())
					},
					Disconnect: fault("disconnect"), Truncate: fault("truncate"), Refuse: fault("refuse the third"),
				},
			}
		},
	})
}

// kapsoQueue is a double of Kapso's queue.
type kapsoQueue struct {
	mode         atomic.Value
	mu           sync.Mutex
	keys, queued []string
}

func (q *kapsoQueue) get(list *[]string) []string {
	q.mu.Lock()
	defer q.mu.Unlock()
	return slices.Clone(*list)
}

func (q *kapsoQueue) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var in struct{ Messages []json.RawMessage }
	body, _ := io.ReadAll(r.Body)
	_ = json.Unmarshal(body, &in)
	mode := q.mode.Load()
	var lines []string
	q.mu.Lock()
	q.keys = append(q.keys, r.Header.Get("Idempotency-Key"))
	for i, m := range in.Messages {
		if mode == "refuse" || mode == "refuse the third" && i == 2 {
			lines = append(lines, `{"error":{"code":132000}}`)
			continue
		}
		q.queued = append(q.queued, string(m))
		lines = append(lines, `{"status":"queued"}`)
	}
	q.mu.Unlock()
	response := `{"messages":[` + strings.Join(lines, ",") + `]}`
	switch mode {
	case "fail":
		w.WriteHeader(http.StatusServiceUnavailable)
	case "hang":
		<-r.Context().Done()
	case "disconnect":
		panic(http.ErrAbortHandler)
	case "truncate":
		_, _ = io.WriteString(w, response[:len(response)/2])
	default:
		_, _ = io.WriteString(w, response)
	}
}
