package mailapi

import (
	"fmt"
	"net/http"
	"testing"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/gorm-outbox/outbox/transports/email"
	"github.com/stretchr/testify/require"
)

var (
	noEmptyFiles  = postmarkSays(422, 300, "Zero-sized attachments not allowed.")
	withEmptyFile = email.Message{
		Subject: "Report", Text: "No rows", Attachments: []email.Attachment{{Name: "rows.csv", Content: []byte{}}},
	}
)

func TestEmptyFilesThatPostmarkRefusesHoldUpNoOtherEmail(t *testing.T) {
	m := startMock(t, noEmptyFiles)
	sender := postmarkAPI.sender(t, settings{url: m.URL, includeResponse: true})
	a := newApp(t, outbox.TopicConfig{Transport: newTransport(t, sender, withEmptyFile), Breaker: policy.Breaker{Failures: 5}},
		func(cfg *outbox.ProcessorConfig) {
			cfg.ErrorText = func(err error) string { return policy.FailureOf(err).Err.Error() }
		})
	for i := range 20 {
		r := a.deliver(t.Context(), fmt.Sprintf("ana%d@example.test", i))
		require.Equal(t, outbox.StatusRejected, r.Status)
		require.Equal(t, "rejected/attachment_empty", lastError(r))
		require.Contains(t, *r.LastErrorText, "Zero-sized")
	}
	m.behave(postmarkAPI.accept)
	require.Equal(t, outbox.StatusSent, a.deliver(t.Context(), recipient).Status)
}

func TestAnEmptyFileIsNotBlamedForOtherErrors(t *testing.T) {
	for want, handler := range map[string]http.HandlerFunc{
		"credentials/300": postmarkSays(422, 300, "Invalid 'From' address: 'orders'."),
		"credentials/10":  postmarkSays(401, 10, "Bad or missing API token"),
		"number/300":      postmarkAPI.refuse,
		"network/300":     postmarkSays(500, 300, ""),
	} {
		_, sender := postmarkAPI.start(t, handler)
		_, err := newTransport(t, sender, withEmptyFile).Send(t.Context(), deliveryTo(recipient))
		require.ErrorContains(t, err, want)
	}
}

func TestTheOtherSenderGetsAnEmptyFileThatPostmarkRefuses(t *testing.T) {
	_, refusing := postmarkAPI.start(t, noEmptyFiles)
	id, err := newTransport(t, withFallback(refusing), withEmptyFile).Send(t.Context(), deliveryTo(recipient))
	require.NoError(t, err)
	require.Equal(t, "second", id)

	_, paused := sesAPI.start(t, sesSays(400, "SendingPausedException", "paused"))
	_, err = newTransport(t, email.Fallback(paused, refusing), withEmptyFile).Send(t.Context(), deliveryTo(recipient))
	require.Equal(t, policy.Transient, policy.Classify(err), "it waits for the first sender")
}
