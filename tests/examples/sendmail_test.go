package examples

import (
	"encoding/base64"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestSendmail(t *testing.T) {
	r := newReader(t, "email.md")
	r.build(".", "sendmail", "")
	r.prelude = "POSTMARK_SERVER_TOKEN=dummy RESEND_API_KEY=dummy AWS_REGION=eu-west-1 " +
		"AWS_ACCESS_KEY_ID=dummy AWS_SECRET_ACCESS_KEY=dummy AWS_EC2_METADATA_DISABLED=true\n"
	accepted := map[string]string{
		"/email":                    `{"MessageID":"by-postmark"}`,
		"/v2/email/outbound-emails": `{"MessageId":"by-ses"}`,
		"/emails":                   `{"id":"by-resend"}`,
	}
	bodies := make(chan string, 10)
	api := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, request *http.Request) {
		body, _ := io.ReadAll(request.Body)
		if strings.Contains(string(body), "stranger@") {
			http.Error(w, "not verified", http.StatusForbidden)
			return
		}
		bodies <- string(body)
		_, _ = io.WriteString(w, accepted[request.URL.Path])
	}))
	defer api.Close()
	command := "go run . -url " + api.URL + " -to jose@example.test -sender "
	encode := func(s string) string { return base64.StdEncoding.EncodeToString([]byte(s)) }

	const name = "Müller, José"
	for sender, sentName := range map[string]string{"postmark": name, "ses": encode(name), "resend": name} {
		require.Equal(t, "sent: by-"+sender+"\n", r.run(command+sender+" -from shop@example.test"))
		require.Len(t, bodies, 1)
		body := <-bodies
		for _, want := range []string{
			sentName, "Café invoice.pdf", `logo"`,
			encode(read(t, "../../example/sendmail/invoice.pdf")), encode(read(t, "../../example/sendmail/logo.png")),
		} {
			require.Contains(t, body, want)
		}
		require.Contains(t, r.start(command+sender+" -from stranger@example.test").exits(1), "HTTP 403 not verified")
	}
	require.Contains(t, r.start(command+"pigeon -from shop@example.test").exits(1), "must be postmark, ses or resend")
	require.Contains(t, r.start(command+"postmark").exits(2), "Usage")
}

func TestSendmailSaysWhatSESLacks(t *testing.T) {
	r := newReader(t, "email.md")
	r.build(".", "sendmail", "")
	api := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, request *http.Request) {
		t.Errorf("unexpected request for %s", request.URL.Path)
	}))
	defer api.Close()
	for variables, want := range map[string]string{
		"AWS_ACCESS_KEY_ID=dummy AWS_SECRET_ACCESS_KEY=dummy": "the AWS region is missing",
		"AWS_REGION=eu-west-1":                                "the AWS credentials are missing",
	} {
		// Without credentials, the SDK would otherwise ask the metadata service of EC2.
		r.prelude = "AWS_EC2_METADATA_DISABLED=true AWS_EC2_METADATA_SERVICE_ENDPOINT=" + api.URL + " " + variables + "\n"
		command := "go run . -url " + api.URL + " -sender ses -from shop@example.test -to jose@example.test"
		require.Contains(t, r.start(command).exits(1), want)
	}
}
