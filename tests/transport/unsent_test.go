package transport

import (
	"context"
	"fmt"
	"io"
	"os"
	"testing"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/gorm-outbox/outbox/transports/email"
	"github.com/gorm-outbox/outbox/transports/webhook"
	"github.com/gorm-outbox/outbox/transports/whatsapp"
	"github.com/gorm-outbox/outbox/transports/wire"
	"github.com/stretchr/testify/require"
)

func TestATimeoutBesideAFailureBeforeTheRequestIsNoLostResponse(t *testing.T) {
	slow := fmt.Errorf("%w: %w", policy.Failure{Category: "lookup"}, os.ErrDeadlineExceeded)
	built := func(transport outbox.Transport, err error) outbox.Transport {
		require.NoError(t, err)
		return transport
	}
	mail := func(renderErr error) outbox.Transport {
		return built(email.New(email.Config{
			From: "orders@shop.example", Sender: unreachable,
			Open: func(context.Context, string) (io.ReadCloser, string, error) { return nil, "", slow },
			Render: func(context.Context, outbox.Delivery) (email.Message, error) {
				return email.Message{Subject: "Hi", Text: "Hi", Attachments: []email.Attachment{{Ref: "a.pdf"}}}, renderErr
			},
		}))
	}
	for recipient, transport := range map[string]outbox.Transport{
		"render@example.test": mail(slow),
		"open@example.test":   mail(nil),
		"https://secrets.invalid": built(webhook.New(webhook.Config{
			Secrets: func(context.Context, outbox.Delivery) ([]string, error) { return nil, slow },
		})),
		"https://format.invalid": built(webhook.New(webhook.Config{
			Format: wire.FormatFunc(func(outbox.Delivery) (wire.Wire, error) { return wire.Wire{}, slow }),
		})),
		"+34600000001": built(whatsapp.New(whatsapp.Config{
			Credentials: func(context.Context, string) (*whatsapp.Credentials, error) { return nil, slow },
			Params:      func(context.Context, outbox.Delivery) (whatsapp.Template, error) { return whatsapp.Template{}, nil },
			Sender: whatsapp.SenderFunc(
				func(context.Context, whatsapp.Credentials, whatsapp.Message) (string, error) { return "", nil }),
		})),
	} {
		_, err := transport.Send(t.Context(), outbox.Delivery{
			Type: "welcome", Recipient: recipient, MessageID: "1", ProviderKey: "1", Payload: []byte("{}"),
		})
		require.ErrorIs(t, err, slow, recipient)
		require.EqualError(t, err, slow.Error())
		outcome := policy.SettleAtMostOnce(err, 1, 8, policy.Backoff{}, 0)
		require.Equal(t, policy.StatusPending, outcome.Status, recipient)
		require.EqualValues(t, "lookup", outcome.Category, recipient)
	}
}
