package transport

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/gorm-outbox/outbox/tests/internal/virtual"
	"github.com/gorm-outbox/outbox/transports/whatsapp"
	"github.com/stretchr/testify/require"
)

var (
	aFlow     = json.RawMessage(`{"type": "interactive", "interactive": {"type": "flow"}}`)
	aTemplate = json.RawMessage(`{"type": "template", "template": {"name": "offer"}}`)
)

// conversations delivers chats in virtual time, and is also the provider.
type conversations struct {
	*rig.Rig
	// refusal returns the status and Meta's error for a type of message, or a zero status.
	refusal func(kind string) (status int, body string)

	mu       sync.Mutex
	accepted map[string][]string // the texts or other types, by recipient
}

func (c *conversations) RoundTrip(r *http.Request) (*http.Response, error) {
	var m struct {
		To, Type string
		Text     struct{ Body string }
	}
	if err := json.NewDecoder(r.Body).Decode(&m); err != nil {
		return nil, err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	w := httptest.NewRecorder()
	if status, body := c.refusal(m.Type); status != 0 {
		http.Error(w, `{"error": {`+body+`}}`, status)
		return w.Result(), nil
	}
	c.accepted[m.To] = append(c.accepted[m.To], m.Type+m.Text.Body)
	return w.Result(), nil
}

// converse runs a test while a processor delivers. The sender is behind a wrapper.
func converse(
	t *testing.T, topic outbox.TopicConfig, rejectStuck bool,
	refusal func(kind string) (int, string), test func(*conversations),
) {
	dsn := virtual.Create(t, "sqlite")
	synctest.Test(t, func(t *testing.T) {
		db, _ := virtual.Open(t, "sqlite", dsn, outbox.Plugin{}).Connect(outbox.Plugin{})
		c := &conversations{Rig: &rig.Rig{TB: t, DB: db}, refusal: refusal, accepted: map[string][]string{}}
		sender, err := whatsapp.Cloud(whatsapp.CloudConfig{
			BaseURL: "https://meta.invalid", Auth: whatsapp.AuthBearer, Client: &http.Client{Transport: c},
		})
		require.NoError(t, err)
		topic.Transport, err = whatsapp.New(whatsapp.Config{
			Credentials: func(context.Context, string) (*whatsapp.Credentials, error) {
				return &whatsapp.Credentials{PhoneNumberID: "1001", Token: "token"}, nil
			},
			Content: func(_ context.Context, d outbox.Delivery) (json.RawMessage, error) { return d.Payload, nil },
			Sender:  whatsapp.SenderFunc(sender.Send), RejectStuck: rejectStuck,
		})
		require.NoError(t, err)
		defer c.Start(c.Processor(db, outbox.ProcessorConfig{
			Topics: map[string]outbox.TopicConfig{"chat": topic}, PollInterval: 5 * time.Second,
		}))()
		test(c)
	})
}

func phoneOf(customer int) string { return fmt.Sprint("+12025550", 100+customer) }

func (c *conversations) write(customer int, contents ...any) {
	for _, content := range contents {
		rig.Enqueue(c, c.DB, outbox.Message{
			Topic: "chat", Recipient: phoneOf(customer), OrderingKey: phoneOf(customer), Payload: content,
		})
	}
}

func (c *conversations) received(customer int) []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.accepted[phoneOf(customer)]
}

func TestAConversationContinuesAfterARefusedMessage(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		status, code int
		content      json.RawMessage
		optIn        bool // it needs RejectStuck
		within       time.Duration
	}{
		{400, 139000, aFlow, false, 10 * time.Second},
		{401, 138000, aFlow, false, 10 * time.Second},
		{404, 132001, aTemplate, true, 10 * time.Second},
		{400, 132015, aTemplate, true, 10 * time.Second},
		{400, 132069, aFlow, true, 10 * time.Second},
		{400, 131999, aFlow, true, 3 * time.Minute},
	} {
		refusal := func(kind string) (int, string) {
			if kind == "text" {
				return 0, ""
			}
			return c.status, fmt.Sprint(`"code": `, c.code)
		}
		for _, rejectStuck := range []bool{false, true} {
			converse(t, outbox.TopicConfig{}, rejectStuck, refusal, func(chats *conversations) {
				chats.write(1, c.content, " 1")
				rig.Pass(c.within)
				if c.optIn && !rejectStuck {
					require.Empty(chats, chats.received(1), c.code)
					require.Equal(chats, 2, chats.Count("status = 'pending'"), c.code)
					return
				}
				require.Equal(chats, []string{"text 1"}, chats.received(1), c.code)
				require.Equal(chats, 1, chats.Count("status = 'rejected'"), c.code)
			})
		}
	}
}

// exampleTopic returns the settings of example/chat.
func exampleTopic(t *testing.T) outbox.TopicConfig {
	source, err := os.ReadFile("../../example/chat/service.go")
	require.NoError(t, err)
	require.Contains(t, string(source), "policy.Backoff{Base: time.Second, Factor: 3}")
	require.Contains(t, string(source), "Failures: 4, Cooldown: 5 * time.Second, MaxCooldown: time.Minute")
	return outbox.TopicConfig{
		Backoff: policy.Backoff{Base: time.Second, Factor: 3},
		Breaker: policy.Breaker{Failures: 4, Cooldown: 5 * time.Second, MaxCooldown: time.Minute},
	}
}

// failsFor refuses every message from the first request on.
func failsFor(d time.Duration, status int, body string) func(string) (int, string) {
	began := sync.OnceValue(time.Now)
	return func(string) (int, string) {
		if time.Since(began()) < d {
			return status, body
		}
		return 0, ""
	}
}

// An outage can end at any moment, so no two attempts may be more than three minutes apart.
func TestTheExamplesChatsResumeSoonAfterAnOutage(t *testing.T) {
	t.Parallel()
	const outage, silence = 25 * time.Minute, 3 * time.Minute
	for _, customers := range []int{1, 20} {
		var attempts []time.Time
		down := failsFor(outage, 503, `"code": 131016`)
		refusal := func(kind string) (int, string) {
			attempts = append(attempts, time.Now())
			return down(kind)
		}
		converse(t, exampleTopic(t), true, refusal, func(c *conversations) {
			for customer := range customers {
				c.write(customer, " 1", aFlow)
			}
			rig.Pass(outage + silence)
			for customer := range customers {
				require.Equal(c, []string{"text 1", "interactive"}, c.received(customer), customers)
			}
		})
		for i := 1; i < len(attempts); i++ {
			require.Less(t, attempts[i].Sub(attempts[i-1]), silence, "%d customers", customers)
		}
	}
}

func TestRejectStuckLosesNothingToAFaultOfTheAccount(t *testing.T) {
	t.Parallel()
	for body, status := range map[string]int{
		`"code": 100, "message": "(#100) Authorization Error"`: 400,

		`"code": 190`: 401, `"code": 130429`: 400, `"code": 131048`: 400, `"code": 2635`: 400,
	} {
		converse(t, outbox.TopicConfig{}, true, failsFor(10*time.Minute, status, body), func(c *conversations) {
			c.write(1, aTemplate, aFlow, " 1")
			for minutes := 0; minutes < 80 && len(c.received(1)) < 3; minutes++ {
				rig.Pass(time.Minute)
			}
			require.Equal(c, []string{"template", "interactive", "text 1"}, c.received(1), body)
		})
	}
}
