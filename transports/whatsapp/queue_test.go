package whatsapp_test

import (
	"context"
	"encoding/json"
	"net/http"
	"testing"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/policy"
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
