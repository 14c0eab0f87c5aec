package smtp_test

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/gorm-outbox/outbox/transports/email"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestPostfixGetsEachUsableAddressOnce(t *testing.T) {
	filter := &signer{}
	filter.hasKey.Store(true)
	port := filter.startBehindPostfix(t, "local_recipient_maps = inline:{ana=mailbox, luz=mailbox}")
	transport, err := email.New(email.Config{
		From: "orders@shop.example", Sender: plainSender(t, port),
		Render: func(context.Context, outbox.Delivery) (email.Message, error) {
			return email.Message{
				Subject: "Invoice", Text: "Thanks",
				Cc:  []string{"", "luz@shop.example\u200e"},
				Bcc: []string{"Ana@shop.example", "gone@shop.example"},
			}, nil
		},
	})
	require.NoError(t, err)
	ctx, logged := withLog(t)

	_, err = transport.Send(ctx, outbox.Delivery{Recipient: "\u202aana@shop\u200b.example\u202c", ProviderKey: "k"})

	require.NoError(t, err)
	require.Equal(t, []string{"<ana@shop.example>", "<luz@shop.example>"}, filter.recipients())
	require.Equal(t, 1, strings.Count(logged.String(), `codes="[550 5.1.1]"`))
	require.NotContains(t, logged.String(), "gone")
}

// The server takes two thirds of the timeout. The second three emails wait for so long that more
// than half of theirs is left, but not enough.
func TestASlowPostfixGetsEachEmailOnce(t *testing.T) {
	const timeout = 6 * time.Second
	filter := &signer{takes: timeout * 2 / 3}
	filter.hasKey.Store(true)
	sender := plainSender(t, filter.startBehindPostfix(t, "local_recipient_maps ="))
	var want []string
	var running sync.WaitGroup
	for i := range 6 {
		e := mail()
		e.To.Address = fmt.Sprintf("ana%d@shop.example", i)
		want = append(want, "<"+e.To.Address+">")
		if i == 3 {
			require.Eventually(t, func() bool { return len(filter.recipients()) == 3 }, time.Minute, time.Millisecond)
			time.Sleep(timeout / 4)
		}
		running.Go(func() {
			for {
				ctx, cancel := context.WithTimeout(t.Context(), timeout)
				_, err := sender.Send(ctx, e)
				cancel()
				if err == nil || !policy.FailureOf(err).Unattempted {
					assert.NoError(t, err)
					return
				}
			}
		})
	}
	running.Wait()
	require.ElementsMatch(t, want, filter.recipients())
}
