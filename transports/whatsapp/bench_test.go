package whatsapp_test

import (
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/gorm-outbox/outbox/transports/whatsapp"
	"github.com/stretchr/testify/require"
)

// accepting is a provider without a network.
type accepting struct{}

func (accepting) RoundTrip(*http.Request) (*http.Response, error) {
	return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(strings.NewReader(accepted))}, nil
}

func BenchmarkTemplate(b *testing.B) {
	sender, err := whatsapp.Cloud(whatsapp.CloudConfig{
		BaseURL: "https://provider.invalid", Client: &http.Client{Transport: accepting{}},
	})
	require.NoError(b, err)
	transport, err := whatsapp.New(whatsapp.Config{Credentials: credentials, Params: params, Sender: sender})
	require.NoError(b, err)
	b.ReportAllocs()
	for b.Loop() {
		if _, err := transport.Send(b.Context(), delivery); err != nil {
			b.Fatal(err)
		}
	}
}
