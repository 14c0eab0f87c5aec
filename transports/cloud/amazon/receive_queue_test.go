package amazon_test

import (
	"context"
	"database/sql/driver"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/aws/aws-sdk-go-v2/service/sqs/types"
	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/gorm-outbox/outbox/transports/cloud/amazon"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// fifo imitates a FIFO queue with a redrive policy, in the time of a synctest bubble. The first
// letter of a body is its group.
type fifo struct {
	visibility  time.Duration
	maxReceives int

	mu        sync.Mutex
	refusal   string // the error of every request, unless it is empty
	messages  []*stored
	abandoned []poll // Amazon continues a poll that its client has left
	dead      []string
	log       strings.Builder
}

type poll struct {
	end    time.Time
	hidden time.Duration
}

type stored struct {
	body     string
	receives int
	visible  time.Time
}

func (m *stored) receipt() string { return fmt.Sprint(m.body, "/", m.receives) }

func (q *fifo) locked(f func()) {
	q.mu.Lock()
	defer q.mu.Unlock()
	f()
}

func (q *fifo) add(bodies ...string) {
	q.locked(func() {
		for _, body := range bodies {
			q.messages = append(q.messages, &stored{body: body})
		}
	})
}

func (q *fifo) Write(line []byte) (n int, err error) {
	q.locked(func() { n, err = q.log.Write(line) })
	return n, err
}

func (q *fifo) Do(r *http.Request) (*http.Response, error) {
	var in struct {
		ReceiptHandle                      string
		VisibilityTimeout, WaitTimeSeconds int
	}
	if err := json.NewDecoder(r.Body).Decode(&in); err != nil {
		return nil, err
	}
	hidden, wait := time.Duration(in.VisibilityTimeout)*time.Second, time.Duration(in.WaitTimeSeconds)*time.Second
	w, out := httptest.NewRecorder(), map[string]any{}
	var refusal string
	q.locked(func() { refusal = q.refusal })
	named := func(m *stored) bool { return m.receipt() == in.ReceiptHandle }
	switch action := strings.TrimPrefix(r.Header.Get("X-Amz-Target"), "AmazonSQS."); {
	case refusal != "":
		w.WriteHeader(http.StatusForbidden)
		out["__type"], out["message"] = refusal, "private"
	case action == "GetQueueAttributes":
		out["Attributes"] = map[string]string{"VisibilityTimeout": fmt.Sprint(q.visibility.Seconds()), "RedrivePolicy": "{}"}
	case action == "ReceiveMessage":
		for end := time.Now().Add(wait); len(out) == 0 && time.Now().Before(end); {
			time.Sleep(100 * time.Millisecond)
			if err := r.Context().Err(); err != nil {
				q.locked(func() { q.abandoned = append(q.abandoned, poll{end, hidden}) })
				return nil, err
			}
			q.locked(func() {
				q.abandoned = slices.DeleteFunc(q.abandoned, q.continuePoll) // they have waited longer
				q.receive(hidden, out)
			})
		}
	case action == "DeleteMessage":
		q.locked(func() { q.messages = slices.DeleteFunc(q.messages, named) })
	case action == "ChangeMessageVisibility":
		q.locked(func() {
			if i := slices.IndexFunc(q.messages, named); i >= 0 {
				q.messages[i].visible = time.Now().Add(hidden)
			}
		})
	}
	err := json.NewEncoder(w).Encode(out)
	return w.Result(), err
}

// continuePoll gives a message to a poll whose response nobody reads, and reports whether the poll
// has ended.
func (q *fifo) continuePoll(p poll) bool {
	if time.Now().After(p.end) {
		return true
	}
	lost := map[string]any{}
	q.receive(p.hidden, lost)
	return len(lost) > 0
}

// receive adds the first message that is visible and the oldest of its group to a response.
func (q *fifo) receive(hidden time.Duration, out map[string]any) {
	for i, m := range q.messages {
		sameGroup := func(other *stored) bool { return other.body[0] == m.body[0] }
		if time.Now().Before(m.visible) || slices.ContainsFunc(q.messages[:i], sameGroup) {
			continue
		}
		if m.receives == q.maxReceives {
			q.dead, q.messages = append(q.dead, m.body), slices.Delete(q.messages, i, i+1)
			return
		}
		m.receives, m.visible = m.receives+1, time.Now().Add(hidden)
		out["Messages"] = []map[string]any{{
			"MessageId": m.body, "ReceiptHandle": m.receipt(), "Body": m.body,
			"Attributes": map[string]string{"ApproximateReceiveCount": strconv.Itoa(m.receives)},
		}}
		return
	}
}

// run receives for a while, and returns the bodies for which handle has succeeded. Its Convert
// omits the attempt.
func (q *fifo) run(t *testing.T, d time.Duration, concurrency int, handle func(context.Context, string) error) (handled []string) {
	ctx, stop := context.WithTimeout(t.Context(), d)
	defer stop()
	assert.NoError(t, amazon.Receive(ctx, amazon.ReceiveConfig{
		Client: sqs.New(sqs.Options{Region: "eu-west-1", HTTPClient: q, DisableMessageChecksumValidation: true}),
		URL:    "https://sqs.invalid/orders.fifo", Concurrency: concurrency, Timeout: time.Hour,
		Convert: func(m types.Message) outbox.Delivery { return outbox.Delivery{MessageID: *m.Body} },
		Logger:  slog.New(slog.NewTextHandler(q, nil)),
	}, outbox.TransportFunc(func(ctx context.Context, d outbox.Delivery) (string, error) {
		err := handle(ctx, d.MessageID)
		if err == nil {
			q.locked(func() { handled = append(handled, d.MessageID) })
		}
		return "", err
	})))
	return handled
}

func succeeds(context.Context, string) error { return nil }

func TestAFIFOGroupKeepsItsOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := &fifo{visibility: 30 * time.Second, maxReceives: 2}
		q.add("a1", "a2", "a3", "b1", "b2", "b3")
		var failed sync.Once
		handled := q.run(t, 5*time.Minute, 4, func(_ context.Context, body string) (err error) {
			switch body {
			case "a1":
				failed.Do(func() { err = errors.New("failed") })
			case "b2":
				time.Sleep(2 * time.Minute) // beyond the visibility timeout
			}
			return err
		})
		require.Equal(t, []string{"b1", "a1", "a2", "a3", "b2", "b3"}, handled)
		require.Empty(t, q.messages)
	})
}

func TestEveryFailureIsLeftToTheRedrivePolicy(t *testing.T) {
	for name, fail := range map[string]func() error{
		"error":     func() error { return errors.New("private") },
		"panic":     func() error { panic("private") },
		"rejection": func() error { return policy.Failure{Category: policy.CategoryRejected} },
	} {
		for _, visibility := range []time.Duration{0, 5 * time.Minute} {
			synctest.Test(t, func(t *testing.T) {
				q := &fifo{visibility: visibility, maxReceives: 4}
				q.add("a1", "a2")
				var attempts []time.Time
				handled := q.run(t, 21*time.Minute, 1, func(_ context.Context, body string) error {
					if body == "a2" {
						return nil
					}
					attempts = append(attempts, time.Now())
					return fail()
				})
				require.Equal(t, []string{"a2"}, handled, name)
				require.Equal(t, []string{"a1"}, q.dead, name)
				require.Len(t, attempts, 4, name)
				require.GreaterOrEqual(t, attempts[1].Sub(attempts[0]), visibility, name)
				require.GreaterOrEqual(t, attempts[3].Sub(attempts[2]), 3*time.Second, "the backoff grows")
				require.Equal(t, 4, strings.Count(q.log.String(), "outbox: event failed; will retry"))
				require.NotContains(t, q.log.String(), "private")
			})
		}
	}
}

func TestAnOutageOfTheDatabaseUsesNoReceive(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := &fifo{visibility: 30 * time.Second, maxReceives: 1}
		q.add("a1", "a2")
		repaired := time.Now().Add(20 * time.Minute)
		require.Equal(t, []string{"a1", "a2"}, q.run(t, 21*time.Minute, 3, func(context.Context, string) error {
			if time.Now().Before(repaired) {
				return driver.ErrBadConn
			}
			return nil
		}))
		require.Empty(t, q.dead)
	})
}

func TestAStopDeadLettersNothing(t *testing.T) {
	const stop = 10 * time.Second
	for name, c := range map[string]struct {
		arrives     time.Duration
		handle      func(context.Context, string) error
		maxReceives int
	}{
		"a handler finishes": {stop - time.Second, func(ctx context.Context, _ string) error {
			time.Sleep(5 * time.Second)
			return ctx.Err()
		}, 1},
		"a message is on its way": {stop + time.Second/2, succeeds, 1},
		"a handler is interrupted": {0, func(ctx context.Context, _ string) error {
			<-ctx.Done()
			return ctx.Err()
		}, 3}, // an abandoned poll takes the second receive
		"a message waits beside idle workers": {0, func(context.Context, string) error { return driver.ErrBadConn }, 3},
	} {
		synctest.Test(t, func(t *testing.T) {
			q := &fifo{maxReceives: c.maxReceives}
			time.AfterFunc(c.arrives, func() { q.add("a1") })
			handled := append(q.run(t, stop, 10, c.handle), q.run(t, time.Minute, 1, succeeds)...)
			require.Equal(t, []string{"a1"}, handled, name)
			require.Empty(t, q.dead, name)
			require.Empty(t, q.messages, name)
		})
	}
}

func TestReceiveOutlastsAFailureOfAmazonAndLogsOnlyItsCode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := &fifo{maxReceives: 1, refusal: "SignatureDoesNotMatch"}
		q.add("a1")
		time.AfterFunc(time.Minute, func() { q.locked(func() { q.refusal = "" }) })
		require.Equal(t, []string{"a1"}, q.run(t, 2*time.Minute, 1, succeeds))
		require.Contains(t, q.log.String(), `msg="outbox: not receiving" error=credentials/SignatureDoesNotMatch`)
		require.NotContains(t, q.log.String(), "private")
	})
}

func TestReceiveReportsEveryProblem(t *testing.T) {
	err := amazon.Receive(t.Context(), amazon.ReceiveConfig{Timeout: 13 * time.Hour, Concurrency: -1}, nil)
	require.ErrorIs(t, err, outbox.ErrInvalid)
	for _, part := range []string{"Client", "URL", "Timeout", "Concurrency", "handler"} {
		require.ErrorContains(t, err, part)
	}
}
