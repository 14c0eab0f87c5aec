package examples

import (
	"context"
	"encoding/base64"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/glebarez/sqlite"
	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/outboxtest"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/gorm-outbox/outbox/tests/internal/kafkatest"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/gorm-outbox/outbox/transports/amqp"
	"github.com/gorm-outbox/outbox/transports/email"
	"github.com/gorm-outbox/outbox/transports/email/resend"
	"github.com/gorm-outbox/outbox/transports/email/smtp"
	"github.com/gorm-outbox/outbox/transports/kafka"
	"github.com/gorm-outbox/outbox/transports/nats"
	"github.com/gorm-outbox/outbox/transports/webhook"
	"github.com/gorm-outbox/outbox/transports/whatsapp"
	"github.com/nats-io/nats.go/jetstream"
	"github.com/rabbitmq/amqp091-go"
	webhooks "github.com/standard-webhooks/standard-webhooks/libraries/go"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"gorm.io/gorm"
	"gorm.io/plugin/dbresolver"
)

func TestCheatSheet_Email(t *testing.T) {
	t.Chdir(t.TempDir())
	require.NoError(t, os.Mkdir("templates", 0o700))
	require.NoError(t, os.WriteFile("templates/welcome.subject.txt", []byte("Welcome"), 0o600))
	require.NoError(t, os.WriteFile("templates/welcome.txt", []byte("Hello {{.name}}"), 0o600))
	db, inbox := openCheatSheet(t), startMailServer(t)
	server := smtp.Config{Host: "127.0.0.1", Port: int(netip.MustParseAddrPort(inbox.addr).Port()), TLS: smtp.NoTLS}

	render, err := email.Templates(os.DirFS("templates"))
	check(err)
	sender, err := smtp.New(server) // an smtp.Config with Host, Username and Password
	check(err)
	defer sender.Close()
	mailer, err := email.New(email.Config{From: "hello@shop.example", Render: render, Sender: sender})
	check(err)

	for _, payload := range []map[string]string{{"name": "Ana"}, {}} {
		rig.Enqueue(t, db, outbox.Message{Topic: "email", Type: "welcome", Recipient: "ana@example.com", Payload: payload})
	}
	require.Equal(t, outbox.Summary{Claimed: 2, Sent: 1, Rejected: 1}, drainTopic(t, db, "email", mailer))
	require.Equal(t, []receivedMail{{"ana@example.com", "Welcome", "Hello Ana"}}, inbox.received())
}

func TestCheatSheet_WhatsApp(t *testing.T) {
	requests := make(chan string, 1)
	meta := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		requests <- r.URL.Path + " " + r.Header.Get("Authorization") + " " + string(body)
		_, _ = io.WriteString(w, `{"messaging_product": "whatsapp", "messages": [{"id": "wamid.1"}]}`)
	}))
	defer meta.Close()
	db, url, numberID, token := openCheatSheet(t), meta.URL, "106540352242922", "access-token"

	sender, err := whatsapp.Cloud(whatsapp.CloudConfig{BaseURL: url, Auth: whatsapp.AuthBearer})
	check(err)
	transport, err := whatsapp.New(whatsapp.Config{
		Sender: sender,
		Credentials: func(_ context.Context, tenantID string) (*whatsapp.Credentials, error) {
			return &whatsapp.Credentials{PhoneNumberID: numberID, Token: token}, nil
		},
		Params: func(_ context.Context, d outbox.Delivery) (whatsapp.Template, error) {
			p, err := outbox.Decode[struct{ Name string }](d)
			return whatsapp.Template{Language: "en", Body: whatsapp.Text(p.Name)}, err
		},
	})
	check(err)

	rig.Enqueue(t, db, outbox.Message{
		Topic: "whatsapp", Type: "welcome", Recipient: "+12025550100", Payload: map[string]string{"name": "Ana"},
	})
	require.Equal(t, 1, drainTopic(t, db, "whatsapp", transport).Sent)
	request := <-requests
	for _, part := range []string{
		"/106540352242922/messages Bearer access-token ", `"to":"+12025550100"`, `"name":"welcome"`, `"text":"Ana"`,
	} {
		require.Contains(t, request, part)
	}
}

// webhookSecret returns a secret that consists of one letter, and what signs and verifies with it.
func webhookSecret(t *testing.T, letter string) (string, *webhooks.Webhook) {
	secret := "whsec_" + base64.StdEncoding.EncodeToString([]byte(strings.Repeat(letter, 32)))
	signer, err := webhooks.NewWebhook(secret)
	require.NoError(t, err)
	return secret, signer
}

func TestCheatSheet_Webhook(t *testing.T) {
	type Endpoint struct{ TenantID, URL, Secret string }
	acmeSecret, acme := webhookSecret(t, "a")
	globexSecret, globex := webhookSecret(t, "g")
	ids := make(chan string, 2)
	receiver := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		assert.NoError(t, acme.Verify(body, r.Header))
		assert.Error(t, globex.Verify(body, r.Header))
		ids <- r.Header.Get("webhook-id")
		_, _ = io.WriteString(w, `{"error": "refused"}`)
	}))
	defer receiver.Close()
	db, replica := openCheatSheet(t), openCheatSheet(t)
	require.NoError(t, db.AutoMigrate(&Endpoint{}))
	require.NoError(t, replica.AutoMigrate(&Endpoint{}))
	endpoints := []Endpoint{{"acme", receiver.URL, acmeSecret}, {"globex", receiver.URL, globexSecret}}
	require.NoError(t, db.Create(endpoints).Error)
	require.NoError(t, db.Use(dbresolver.Register(dbresolver.Config{
		Replicas: []gorm.Dialector{sqlite.Dialector{Conn: replica.ConnPool}},
	})))

	secrets := func(ctx context.Context, d outbox.Delivery) (found []string, err error) {
		// A replica may lack a new secret. Without dbresolver, leave out the clause.
		err = db.WithContext(ctx).Clauses(dbresolver.Write).Model(&Endpoint{}).
			Where("tenant_id = ? AND url = ?", d.TenantID, d.Recipient).Pluck("secret", &found).Error
		return found, err
	}
	transport, err := webhook.New(webhook.Config{Secrets: secrets})
	check(err)

	event := outbox.Message{Topic: "webhook", Type: "placed", TenantID: "acme", Recipient: receiver.URL}
	rig.Enqueue(t, db, event)
	require.Equal(t, 1, drainTopic(t, db, "webhook", transport).Rejected, "the URL is not public HTTPS")

	address := netip.MustParseAddrPort(receiver.Listener.Addr().String())
	local, err := webhook.New(webhook.Config{
		Secrets: secrets, AllowHTTP: true, Ports: []int{int(address.Port())},
		AllowedNetworks: []netip.Prefix{netip.PrefixFrom(address.Addr(), 32)},
	})
	require.NoError(t, err)
	receipt := rig.Enqueue(t, db, event)[0]
	require.Equal(t, 1, drainTopic(t, db, "webhook", local).Sent)
	require.Equal(t, receipt.MessageID, <-ids)
}

func TestCheatSheet_Brokers(t *testing.T) {
	r := newReader(t, "cheatsheet.md")
	cluster, client := newKafka(r, kfake.SeedTopics(1, "orders"))
	js := newNATS(r)
	stream, err := js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "ORDERS", Subjects: []string{"orders.>"}})
	require.NoError(t, err)
	node := newRabbitMQ(r)
	require.NoError(t, node.Start())
	url := "amqp://guest:guest@" + node.Addr()
	conn, err := amqp091.Dial(url)
	require.NoError(t, err)
	defer conn.Close()
	ch := channel(t, conn)
	_, err = ch.QueueDeclare("warehouse", true, false, false, false, nil)
	require.NoError(t, err)
	require.NoError(t, ch.QueueBind("warehouse", "orders.#", "amq.topic", false, nil))

	toKafka, err := kafka.New(kafka.Config{Client: client}) // a franz-go *kgo.Client
	check(err)
	toRabbitMQ, err := amqp.New(amqp.Config{URL: url, Exchange: "amq.topic"})
	check(err)
	defer toRabbitMQ.Close()
	toNATS, err := nats.New(nats.Config{JetStream: js})
	check(err)

	for _, transport := range []outbox.Transport{toKafka, toRabbitMQ, toNATS} {
		db := openCheatSheet(t)
		require.NoError(t, db.Create(new(acmeOrder)).Error)
		require.Equal(t, 1, drainTopic(t, db, "orders", transport).Sent, "%T", transport)
	}
	require.EqualValues(t, 1, cluster.PartitionInfos("orders")[0].HighWatermark)
	queued, _, err := ch.Get("warehouse", true)
	require.NoError(t, err)
	require.JSONEq(t, `{"OrderID": 42}`, string(queued.Body))
	stored, err := stream.GetLastMsgForSubject(t.Context(), "orders.placed")
	require.NoError(t, err)
	require.JSONEq(t, `{"OrderID": 42}`, string(stored.Data))
}

func runWarehouse(ctx context.Context, db *gorm.DB, address string) {
	handler := outbox.Define[Placed]("orders", "placed").Consume(db, "warehouse",
		func(tx *gorm.DB, event Placed, d outbox.Delivery) error {
			return tx.Create(&Reservation{TenantID: d.TenantID, OrderID: event.OrderID}).Error
		})
	check(kafka.Receive(ctx, kafka.ReceiveConfig{
		Group: "warehouse", Topics: []string{"orders"}, Options: []kgo.Opt{kgo.SeedBrokers(address)},
	}, handler))
}

func TestCheatSheet_Consume(t *testing.T) {
	cluster, client := newKafka(newReader(t, "cheatsheet.md"), kfake.SeedTopics(1, "orders"))
	toKafka, err := kafka.New(kafka.Config{Client: client})
	require.NoError(t, err)
	shop, db := openCheatSheet(t), openCheatSheet(t)
	require.NoError(t, shop.Create(new(acmeOrder)).Error)
	twice := outbox.TransportFunc(func(ctx context.Context, d outbox.Delivery) (string, error) {
		if _, err := toKafka.Send(ctx, d); err != nil {
			return "", err
		}
		return toKafka.Send(ctx, d)
	})
	require.Equal(t, 1, drainTopic(t, shop, "orders", twice).Sent)

	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()
	running.Go(func() { runWarehouse(ctx, db, cluster.ListenAddrs()[0]) })
	rig.Await(t, "both events are acknowledged", func() bool { return kafkatest.Committed(t, client, "warehouse") == 2 })
	var reservations []Reservation
	require.NoError(t, db.Find(&reservations).Error)
	require.Equal(t, []Reservation{{ID: 1, TenantID: "acme", OrderID: 42}}, reservations)
}

// bounce returns Resend's request for a hard bounce of an email.
func bounce(t *testing.T, signer *webhooks.Webhook, emailID string) *http.Request {
	now := time.Now()
	body := fmt.Sprintf(`{"type": "email.bounced", "created_at": %q, "data": {"email_id": %q,
		"bounce": {"type": "Permanent", "subType": "General"}}}`, now.Format(time.RFC3339), emailID)
	signature, err := signer.Sign("event", now, []byte(body))
	require.NoError(t, err)
	request := httptest.NewRequest(http.MethodPost, "/reports/resend", strings.NewReader(body))
	request.Header = http.Header{
		"Svix-Id": {"event"}, "Svix-Timestamp": {fmt.Sprint(now.Unix())}, "Svix-Signature": {signature},
	}
	return request
}

func TestCheatSheet_FailuresAndBounces(t *testing.T) {
	var plugin outbox.Plugin
	topic := outbox.TopicConfig{Transport: outbox.TransportFunc(func(_ context.Context, d outbox.Delivery) (string, error) {
		return d.Recipient, map[string]error{
			"refused@example.com": policy.Failure{Category: policy.CategoryNumber},
			"fine@example.com":    policy.Failure{Category: policy.CategoryTemplate},
		}[d.Recipient]
	})}

	flag := func(tx *gorm.DB, r outbox.Record) error {
		if !r.BadAddress() {
			return nil
		}
		return tx.Model(&User{}).Where("tenant_id = ? AND email = ?", r.TenantID, r.Recipient).
			Update("bad_email", true).Error
	}
	topic.DeadLetter = flag // rejected, failed or expired

	plugin.Undelivered = map[string]func(*gorm.DB, outbox.Record) error{"email": flag} // bounced

	db, mux := openCheatSheet(t, plugin), http.NewServeMux()
	secret, signer := webhookSecret(t, "r")

	reports, err := resend.StatusHandler(resend.StatusConfig{DB: db, Secrets: []string{secret}})
	check(err)
	mux.Handle("POST /reports/resend", reports)

	for _, address := range []string{"refused@example.com", "fine@example.com", "bounced@example.com"} {
		require.NoError(t, db.Create([]User{{TenantID: "acme", Email: address}, {TenantID: "globex", Email: address}}).Error)
		rig.Enqueue(t, db, outbox.Message{Topic: "email", TenantID: "acme", Recipient: address})
	}
	flagged := func() (users []string) {
		require.NoError(t, db.Raw("SELECT tenant_id || '/' || email FROM users WHERE bad_email ORDER BY id").Scan(&users).Error)
		return users
	}
	require.Equal(t, 2, outboxtest.DrainWith(t, db, onEmail(topic)).Rejected)
	require.Equal(t, []string{"acme/refused@example.com"}, flagged())
	mux.ServeHTTP(httptest.NewRecorder(), bounce(t, signer, "bounced@example.com"))
	require.Equal(t, []string{"acme/refused@example.com", "acme/bounced@example.com"}, flagged())
}
