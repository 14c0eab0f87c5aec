package transport

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/internal/testresend"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/gorm-outbox/outbox/tests/internal/virtual"
	"github.com/gorm-outbox/outbox/transports/email"
	"github.com/gorm-outbox/outbox/transports/email/resend"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

// The types of the emails of a mailing.
const (
	goodEmail      = "good"
	malformedEmail = "malformed" // only Resend refuses its recipient
	forbiddenEmail = "forbidden" // its From has the unverified domain
)

const (
	verifiedDomain   = "shop.example"
	unverifiedDomain = "unverified.example"
)

// mailing is an outbox on SQLite and an account at Resend, in virtual time.
type mailing struct {
	*testing.T
	database *virtual.Database
	db       *gorm.DB
	account  testresend.Account
	domain   string // of the From that jobs are configured with
	// wrap returns the application's own sender for a topic with AtMostOnce. It may be nil.
	wrap     func(email.BatchSender) email.Sender
	render   func(outbox.Delivery) error // returns the error of Render; may be nil
	jobs     sync.WaitGroup
	requests atomic.Int64
	// network carries a job's request, and calls serve to let it reach Resend. It may be nil.
	network func(j *mailJob, r *http.Request, serve func() *http.Response) (*http.Response, error)
}

func inMailing(t *testing.T, rules testresend.Rules, test func(m *mailing)) {
	dsn := virtual.Create(t, "sqlite")
	synctest.Test(t, func(t *testing.T) {
		m := &mailing{T: t, domain: verifiedDomain}
		m.database = virtual.Open(t, "sqlite", dsn, outbox.Plugin{})
		m.db, _ = m.database.Connect(outbox.Plugin{})
		rules.Unverified = []string{unverifiedDomain}
		m.account.Set(rules)
		defer m.jobs.Wait()
		test(m)
	})
}

// enqueue adds n emails. types has the type of each one that is not good, by its index.
func (m *mailing) enqueue(n int, types map[int]string) {
	ms := make([]outbox.Message, n)
	for i := range ms {
		ms[i] = outbox.Message{
			Topic: mails, Type: cmp.Or(types[i], goodEmail), Recipient: fmt.Sprintf("ana%d@example.test", i),
		}
		if types[i] == malformedEmail {
			ms[i].Recipient = fmt.Sprintf("ana%d@invalid", i)
		}
	}
	rig.Enqueue(m, m.db, ms...)
}

func (m *mailing) count(where string, args ...any) int {
	return rig.Scalar[int](m, m.db, "SELECT count(*) FROM outbox WHERE "+where, args...)
}

// arrived returns the copies that each recipient has received.
func (m *mailing) arrived() map[string][]testresend.Email {
	copies := map[string][]testresend.Email{}
	for _, e := range m.account.Emails() {
		if e.LastEvent == "delivered" {
			copies[e.To[0]] = append(copies[e.To[0]], e)
		}
	}
	return copies
}

// requireArrivedOnce checks that n emails have arrived, and that exactly those count as sent.
func (m *mailing) requireArrivedOnce(n int) {
	m.Helper()
	arrived := m.arrived()
	require.Equal(m, n, len(arrived), "emails that have arrived")
	require.Equal(m, n, m.count("status = 'sent'"))
	for _, r := range rig.Records(m, m.db) {
		if r.Status == outbox.StatusSent {
			require.Len(m, arrived[r.Recipient], 1, r.Recipient)
			require.Equal(m, arrived[r.Recipient][0].ID, *r.ExternalID)
		}
	}
}

// mailJob is a process that calls ProcessAll once.
type mailJob struct {
	*mailing
	stop    context.CancelFunc
	cut     *atomic.Bool
	killed  chan struct{}
	kill    func() // from then on, the process reaches neither the database nor Resend
	summary chan outbox.Summary
}

func (m *mailing) start(stopTimeout time.Duration) *mailJob {
	ctx, stop := context.WithCancel(context.Background())
	db, cut := m.database.Connect(outbox.Plugin{})
	j := &mailJob{mailing: m, stop: stop, cut: cut, killed: make(chan struct{}), summary: make(chan outbox.Summary, 1)}
	j.kill = sync.OnceFunc(func() {
		cut.Store(true)
		stop()
		close(j.killed)
	})
	p, err := outbox.NewProcessor(db, outbox.ProcessorConfig{
		Topics:      map[string]outbox.TopicConfig{mails: {Transport: j.transport(), AtMostOnce: m.wrap != nil}},
		Backoff:     policy.Backoff{Base: 30 * time.Second, Max: time.Minute},
		StopTimeout: stopTimeout, Logger: slog.New(slog.DiscardHandler),
	})
	require.NoError(m, err)
	m.jobs.Go(func() {
		defer stop()
		j.summary <- p.ProcessAll(ctx)
	})
	return j
}

// wait returns when the job has ended or has been killed.
func (j *mailJob) wait() (summary outbox.Summary) {
	select {
	case summary = <-j.summary:
	case <-j.killed:
	}
	return summary
}

func (j *mailJob) transport() outbox.Transport {
	sender, err := resend.New(resend.Config{
		APIKey: "re_test", BaseURL: "https://resend.invalid", Client: &http.Client{Transport: j},
	})
	require.NoError(j, err)
	if j.wrap != nil {
		sender = j.wrap(sender.(email.BatchSender))
	}
	transport, err := email.New(email.Config{
		From: "orders@" + j.domain, Sender: sender,
		Render: func(_ context.Context, d outbox.Delivery) (email.Message, error) {
			m := email.Message{Subject: "News", Text: "Hello"}
			if d.Type == forbiddenEmail {
				m.From = "orders@" + unverifiedDomain
			}
			if j.render != nil {
				return m, j.render(d)
			}
			return m, nil
		},
	})
	require.NoError(j, err)
	return transport
}

// RoundTrip takes a request to the mock, which responds after 150 ms.
func (j *mailJob) RoundTrip(r *http.Request) (*http.Response, error) {
	defer r.Body.Close()
	if j.cut.Load() {
		return nil, net.ErrClosed
	}
	serve := func() *http.Response {
		j.requests.Add(1)
		w := httptest.NewRecorder()
		j.account.ServeHTTP(w, r)
		time.Sleep(150 * time.Millisecond)
		return w.Result()
	}
	if j.network == nil {
		return serve(), nil
	}
	return j.network(j, r, serve)
}

// badGateway is the response of a proxy that has lost that of Resend.
func badGateway() *http.Response {
	return &http.Response{StatusCode: http.StatusBadGateway, Body: http.NoBody}
}

// finish starts a job every three minutes, which outlasts a lease, until the good emails are
// finished. It passes each job to disturb.
func (m *mailing) finish(stopTimeout time.Duration, disturb func(*mailJob)) {
	m.Helper()
	const unfinished = "type <> ? AND status IN ('pending', 'processing')"
	for jobs := 0; m.count(unfinished, forbiddenEmail) > 0; jobs++ {
		require.Less(m, jobs, 40, "the emails never finish")
		j := m.start(stopTimeout)
		disturb(j)
		j.wait()
		time.Sleep(3 * time.Minute)
	}
}

func undisturbed(*mailJob) {}
