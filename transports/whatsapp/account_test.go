package whatsapp_test

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/transports/whatsapp"
	"github.com/stretchr/testify/require"
)

func TestTheMessagingAccountIsSentOnlyIfItIsSet(t *testing.T) {
	bodies := make(chan string, 1)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		bodies <- string(body)
		_, _ = io.WriteString(w, `{"messages":[{"id":"wamid.1","status":"queued"}]}`)
	}))
	defer server.Close()
	for _, queue := range []bool{false, true} {
		sender, err := whatsapp.Cloud(whatsapp.CloudConfig{BaseURL: server.URL, Client: server.Client(), Queue: queue})
		require.NoError(t, err)
		send := func(account string) string {
			credentials := whatsapp.Credentials{PhoneNumberID: "1", Token: "t", MessagingAccountID: account}
			require.NoError(t, credentials.Validate())
			_, err := sender.Send(t.Context(), credentials, whatsapp.Message{To: "15550100"})
			require.NoError(t, err)
			return <-bodies
		}
		without := send("")
		require.NotContains(t, without, "messaging_account_id")
		const product = `"messaging_product":"whatsapp",`
		require.Equal(t, strings.Replace(without, product, product+`"messaging_account_id":"1029",`, 1), send("1029"))
	}
}

func TestAMalformedMessagingAccountIsInvalid(t *testing.T) {
	err := whatsapp.Credentials{PhoneNumberID: "1", Token: "t", MessagingAccountID: "1029\n"}.Validate()
	require.ErrorIs(t, err, outbox.ErrInvalid)
	require.ErrorContains(t, err, "MessagingAccountID")
}
