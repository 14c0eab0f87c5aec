// Package mailapi tests the senders for Postmark and Amazon SES against local servers. It is apart
// from package transport, so that make test does not have to compile the AWS SDK.
package mailapi

import (
	"context"
	"encoding/json"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/sesv2"
	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/internal/testnet"
	"github.com/gorm-outbox/outbox/outboxtest/sqlitetest"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/gorm-outbox/outbox/transports/cloud/amazonses"
	"github.com/gorm-outbox/outbox/transports/email"
	"github.com/gorm-outbox/outbox/transports/email/postmark"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

func init() { testnet.Offline() }

const (
	token     = "c81f07d2-9b4e/Zq+7xW" // Postmark's server token and AWS's session token
	accessKey = "AKIDEXAMPLE4711"
	recipient = "ana@example.test"
	givenID   = "0a129aee-e1cd-480d-b08d-4f48548ff48d"
)

// settings are those that both senders have.
type settings struct {
	url             string
	client          *http.Client // nil means the sender's default
	includeResponse bool
	channel         string // the message stream or the configuration set
}

// api describes one provider to the tests that both must pass.
type api struct {
	build          func(settings) (email.Sender, error)
	accept, refuse http.HandlerFunc
	errors         []row
}

var postmarkAPI = api{
	build: func(s settings) (email.Sender, error) {
		return postmark.New(postmark.Config{
			ServerToken: token, BaseURL: s.url, Client: s.client,
			IncludeResponse: s.includeResponse, MessageStream: s.channel,
		})
	},
	accept: postmarkSays(200, 0, "OK"),
	refuse: postmarkSays(422, 300, "Invalid 'To' address: '"+recipient+"'. "+token),
	errors: postmarkRows,
}

var sesAPI = api{
	build: func(s settings) (email.Sender, error) {
		return amazonses.New(amazonses.Config{
			Client:          sesv2.NewFromConfig(awsConfig(s)),
			IncludeResponse: s.includeResponse, ConfigurationSet: s.channel,
		})
	},
	accept: respond(200, `{"MessageId":"`+givenID+`"}`),
	refuse: sesSays(400, "BadRequestException", "Invalid domain name: 'example.test'. "+recipient+" "+token),
	errors: sesRows,
}

func awsConfig(s settings) aws.Config {
	cfg := aws.Config{
		Region: "eu-west-1", BaseEndpoint: &s.url, RetryMaxAttempts: 5,
		Credentials: aws.CredentialsProviderFunc(func(context.Context) (aws.Credentials, error) {
			return aws.Credentials{AccessKeyID: accessKey, SecretAccessKey: "dummy", SessionToken: token}, nil
		}),
	}
	if s.client != nil {
		cfg.HTTPClient = s.client
	}
	return cfg
}

func eachAPI(t *testing.T, test func(*testing.T, api)) {
	t.Run("postmark", func(t *testing.T) { test(t, postmarkAPI) })
	t.Run("ses", func(t *testing.T) { test(t, sesAPI) })
}

func (a api) sender(t *testing.T, s settings) email.Sender {
	t.Helper()
	require.NotEmpty(t, s.url, "the default would be the real provider")
	sender, err := a.build(s)
	require.NoError(t, err)
	return sender
}

// start returns a mock that responds with handler, and a sender for it.
func (a api) start(t *testing.T, handler http.HandlerFunc) (*mock, email.Sender) {
	m := startMock(t, handler)
	return m, a.sender(t, settings{url: m.URL})
}

// mock is a server that keeps its requests.
type mock struct {
	*httptest.Server
	mu      sync.Mutex
	handler http.HandlerFunc
	got     []request
}

type request struct {
	*http.Request
	body string
}

func startMock(t *testing.T, handler http.HandlerFunc) *mock {
	m := &mock{handler: handler}
	m.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(r.Body)
		if err != nil {
			return
		}
		m.mu.Lock()
		m.got = append(m.got, request{r, string(body)})
		current := m.handler
		m.mu.Unlock()
		current(w, r)
	}))
	t.Cleanup(func() {
		m.CloseClientConnections()
		m.Close()
	})
	return m
}

func (m *mock) behave(handler http.HandlerFunc) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.handler = handler
}

func (m *mock) requests() []request {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Clone(m.got)
}

// respond returns a handler for a fixed response. The headers are pairs of a name and a value.
func respond(status int, body string, headers ...string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		for pair := range slices.Chunk(headers, 2) {
			w.Header().Set(pair[0], pair[1])
		}
		w.WriteHeader(status)
		_, _ = io.WriteString(w, body)
	}
}

func hang(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }

func postmarkSays(status, code int, text string) http.HandlerFunc {
	body := map[string]any{"ErrorCode": code, "Message": text}
	if code == 0 {
		body["MessageID"] = givenID
	}
	return respond(status, toJSON(body))
}

func sesSays(status int, name, text string) http.HandlerFunc {
	return respond(status, toJSON(map[string]string{"message": text}), "X-Amzn-Errortype", name)
}

func toJSON(v any) string {
	text, err := json.Marshal(v)
	if err != nil {
		panic(err)
	}
	return string(text)
}

type roundTripper func(*http.Request) (*http.Response, error)

func (f roundTripper) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }

var plain = email.Message{Subject: "Order", Text: "Thanks"}

func newTransport(t *testing.T, sender email.Sender, m email.Message) outbox.Transport {
	t.Helper()
	transport, err := email.New(email.Config{
		From: "orders@shop.example", Sender: sender, MaxAttachments: 50 << 20,
		Render: func(context.Context, outbox.Delivery) (email.Message, error) { return m, nil },
	})
	require.NoError(t, err)
	return transport
}

func deliveryTo(to string) outbox.Delivery {
	return outbox.Delivery{
		ID: 7, Topic: "email", Type: "order", Recipient: to, Payload: json.RawMessage(`{}`),
		MessageID: "0190b5a4-7c1e-7d2a-9f00-0123456789ab", ProviderKey: "order-7", Attempt: 1, MaxAttempts: 8,
	}
}

// send makes one attempt at a plain email, without a processor.
func send(ctx context.Context, t *testing.T, sender email.Sender) (string, error) {
	return newTransport(t, sender, plain).Send(ctx, deliveryTo(recipient))
}

// withFallback adds a second sender, which gives every email the ID "second".
func withFallback(first email.Sender) email.Sender {
	return email.Fallback(first, email.SenderFunc(func(context.Context, email.Email) (string, error) {
		return "second", nil
	}))
}

// app is an outbox with a processor for one topic.
type app struct {
	t         *testing.T
	db        *gorm.DB
	processor *outbox.Processor
	log       strings.Builder
}

func newApp(t *testing.T, topic outbox.TopicConfig, options ...func(*outbox.ProcessorConfig)) *app {
	a := &app{t: t, db: sqlitetest.Open(t)}
	cfg := outbox.ProcessorConfig{
		Topics: map[string]outbox.TopicConfig{"email": topic},
		Logger: slog.New(slog.NewTextHandler(&a.log, &slog.HandlerOptions{Level: slog.LevelDebug})),
	}
	for _, option := range options {
		option(&cfg)
	}
	var err error
	a.processor, err = outbox.NewProcessor(a.db, cfg)
	require.NoError(t, err)
	return a
}

// deliver enqueues an email, runs one round, and returns the email's record.
func (a *app) deliver(ctx context.Context, to string) outbox.Record {
	rig.Enqueue(a.t, a.db, outbox.Message{Topic: "email", Type: "order", Recipient: to})
	a.processor.ProcessOnce(ctx)
	records := rig.Records(a.t, a.db)
	return records[len(records)-1]
}

func lastError(r outbox.Record) string {
	return aws.ToString(r.LastErrorCategory) + "/" + aws.ToString(r.LastErrorCode)
}
