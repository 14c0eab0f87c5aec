package examples

import (
	"context"
	"net/mail"
	"net/netip"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/gorm-outbox/outbox/transports/email"
	"github.com/gorm-outbox/outbox/transports/email/smtp"
	"github.com/stretchr/testify/require"
)

type MailSettings struct {
	Host, Username, Password string
	Port                     int
	TLS                      smtp.TLSMode
}

type ReloadingSender struct {
	Load func(context.Context) (MailSettings, error)

	mu       sync.Mutex
	settings MailSettings
	sender   *smtp.Sender
	sends    *sync.WaitGroup // the calls that use sender
}

func (r *ReloadingSender) Send(ctx context.Context, e email.Email) (string, error) {
	sender, done, err := r.acquire(ctx)
	if err != nil {
		return "", &policy.Failure{Category: policy.CategoryCredentials, Code: "settings", Err: err}
	}
	defer done()
	return sender.Send(ctx, e)
}

func (r *ReloadingSender) acquire(ctx context.Context) (*smtp.Sender, func(), error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	s, err := r.Load(ctx)
	if err != nil {
		return nil, nil, err
	}
	if r.sender == nil || s != r.settings {
		next, err := smtp.New(smtp.Config{
			Host: s.Host, Port: s.Port, TLS: s.TLS, Username: s.Username, Password: s.Password,
		})
		if err != nil {
			return nil, nil, err
		}
		if old, sends := r.sender, r.sends; old != nil {
			go func() { sends.Wait(); old.Close() }()
		}
		r.settings, r.sender, r.sends = s, next, new(sync.WaitGroup)
	}
	r.sends.Add(1)
	return r.sender, r.sends.Done, nil
}

// mailAdmin is an application whose admin edits the SMTP settings, which are empty at first.
type mailAdmin struct {
	*rig.Rig
	processor *outbox.Processor
	reloading *ReloadingSender
	saved     atomic.Pointer[MailSettings]
	loads     atomic.Int64
}

func newMailAdmin(t *testing.T) *mailAdmin {
	a := &mailAdmin{Rig: rig.New(t)}
	a.saved.Store(&MailSettings{})
	a.reloading = &ReloadingSender{Load: func(context.Context) (MailSettings, error) {
		defer a.loads.Add(1)
		return *a.saved.Load(), nil
	}}
	render := func(context.Context, outbox.Delivery) (email.Message, error) {
		return email.Message{Subject: "Welcome", Text: "Hello"}, nil
	}
	transport, err := email.New(email.Config{From: "shop@shop.example", Render: render, Sender: a.reloading})
	require.NoError(t, err)
	a.processor = a.Processor(a.DB, outbox.ProcessorConfig{
		Transports: map[string]outbox.Transport{"email": transport},
	})
	t.Cleanup(func() {
		if sender := a.sender(); sender != nil {
			require.NoError(t, sender.Close())
		}
	})
	return a
}

func (a *mailAdmin) save(server *mailServer) {
	port := netip.MustParseAddrPort(server.addr).Port()
	a.saved.Store(&MailSettings{Host: "127.0.0.1", Port: int(port), TLS: smtp.OpportunisticTLS})
}

func (a *mailAdmin) welcome(n int) {
	a.Enqueue(n, outbox.Message{Topic: "email", Recipient: "ada@example.com"})
}

func (a *mailAdmin) sender() *smtp.Sender {
	a.reloading.mu.Lock()
	defer a.reloading.mu.Unlock()
	return a.reloading.sender
}

// isClosed asks with an email that an open sender cannot deliver either.
func isClosed(ctx context.Context, sender *smtp.Sender) bool {
	_, err := sender.Send(ctx, email.Email{
		From: mail.Address{Address: "shop@shop.example"}, To: mail.Address{Address: closedMailbox},
		Subject: "Probe", Text: "Hello",
	})
	return policy.FailureOf(err).Code == "closed"
}

func TestEmailsWaitForValidSettings(t *testing.T) {
	server := startMailServer(t)
	a := newMailAdmin(t)
	a.welcome(1)
	require.Equal(t, 1, a.processor.ProcessOnce(t.Context()).Retried)
	require.Equal(t, 1, a.Count("last_error_category = 'credentials' AND last_error_code = 'settings'"))

	a.save(server)
	a.MakeDue()
	require.Equal(t, 1, a.processor.ProcessOnce(t.Context()).Sent)

	a.saved.Store(&MailSettings{}) // the previous server must not be used any longer
	a.welcome(1)
	require.Equal(t, 1, a.processor.ProcessOnce(t.Context()).Retried)
	require.Len(t, server.received(), 1)
}

func TestMailSettingsChangeDuringDelivery(t *testing.T) {
	const early = smtp.DefaultMaxConns + 2 // two emails wait for a connection, and Close would fail them
	oldServer, newServer := startMailServer(t), startMailServer(t)
	replying, reply := newGate(t)
	oldServer.onMail(func(receivedMail) error { <-replying; return nil })
	a := newMailAdmin(t)
	a.save(oldServer)
	a.welcome(early)
	defer a.Start(a.processor)()
	defer reply()
	a.Await("all early emails are in flight", func() bool {
		return a.loads.Load() == early && len(oldServer.received()) == smtp.DefaultMaxConns
	})
	oldSender := a.sender()

	a.save(newServer)
	a.welcome(1)
	a.Await("the old server does not delay the new one", func() bool { return a.Count("status = 'sent'") == 1 })
	newSender := a.sender()

	reply()
	a.Await("the early emails finish", func() bool { return a.Count("status = 'processing'") == 0 })
	require.Equal(t, early+1, a.Count("status = 'sent' AND attempts = 1"))
	require.Len(t, oldServer.received(), early)
	a.Await("the old sender is closed", func() bool { return isClosed(t.Context(), oldSender) })

	a.welcome(1)
	a.Await("another email arrives", func() bool { return len(newServer.received()) == 2 })
	require.Same(t, newSender, a.sender())
}
