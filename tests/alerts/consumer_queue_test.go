package alerts

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/gorm-outbox/outbox/internal/sleep"
	"github.com/gorm-outbox/outbox/transports/cloud/amazon"
	"github.com/gorm-outbox/outbox/transports/nats"
	"github.com/gorm-outbox/outbox/transports/receive"
	natsclient "github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"github.com/stretchr/testify/assert"
)

// queue has one message at a time, which it hides while a consumer has it.
type queue struct {
	w *warehouse

	mu       sync.Mutex
	receives int
	visible  time.Time
}

func (q *queue) maxReceives() int { return cmp.Or(q.w.maxReceives, 100) }

// take returns the number of this delivery, or 0 if no message is visible.
func (q *queue) take(hidden time.Duration) int {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.w.idle || time.Now().Before(q.visible) {
		return 0
	}
	q.receives, q.visible = q.receives%q.maxReceives()+1, time.Now().Add(hidden)
	return q.receives
}

func (q *queue) hide(d time.Duration) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.visible = time.Now().Add(d)
}

func (q *queue) finish() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.receives, q.visible = 0, time.Now().Add(eventInterval)
}

func startSQS(w *warehouse) receiveFunc {
	client := sqs.New(sqs.Options{Region: "eu-west-1", HTTPClient: amazonQueue{&queue{w: w}}, DisableMessageChecksumValidation: true})
	return func(ctx context.Context, cfg receive.Config) {
		assert.NoError(w.t, amazon.Receive(ctx, amazon.ReceiveConfig{
			Client: client, URL: "https://sqs.invalid/warehouse", Concurrency: w.concurrency,
			Instrument: cfg.Instrument, Logger: cfg.Logger,
		}, w))
	}
}

// amazonQueue responds to the requests of SQS's client.
type amazonQueue struct{ *queue }

func (q amazonQueue) Do(r *http.Request) (*http.Response, error) {
	var in struct{ VisibilityTimeout int }
	assert.NoError(q.w.t, json.NewDecoder(r.Body).Decode(&in))
	response := httptest.NewRecorder()
	var out map[string]any
	switch q.w.fault.Load() {
	case refused:
		return nil, &net.OpError{Op: "dial", Err: syscall.ECONNREFUSED}
	case silent:
		<-r.Context().Done()
		return nil, r.Context().Err()
	case loginRefused:
		response.WriteHeader(http.StatusForbidden)
		out = map[string]any{"__type": "InvalidClientTokenId"}
	case missing:
		response.WriteHeader(http.StatusBadRequest)
		out = map[string]any{"__type": "QueueDoesNotExist"}
	default:
		action := strings.TrimPrefix(r.Header.Get("X-Amz-Target"), "AmazonSQS.")
		out = q.respond(action, time.Duration(in.VisibilityTimeout)*time.Second)
		if action == "ReceiveMessage" && len(out) == 0 {
			sleep.For(r.Context(), 4*time.Second) // in place of a long poll
		}
	}
	err := json.NewEncoder(response).Encode(out)
	return response.Result(), err
}

func (q amazonQueue) respond(action string, hidden time.Duration) map[string]any {
	switch action {
	case "GetQueueAttributes":
		redrive := fmt.Sprintf(`{"maxReceiveCount": %d}`, q.maxReceives())
		return map[string]any{"Attributes": map[string]string{"VisibilityTimeout": "30", "RedrivePolicy": redrive}}
	case "ChangeMessageVisibility":
		q.hide(hidden)
	case "DeleteMessage":
		q.finish()
	case "ReceiveMessage":
		if n := q.take(hidden); n > 0 {
			count := map[string]string{"ApproximateReceiveCount": fmt.Sprint(n)}
			return map[string]any{"Messages": []map[string]any{{"ReceiptHandle": "1", "Attributes": count}}}
		}
	}
	return map[string]any{}
}

func startNATS(w *warehouse) receiveFunc {
	consumer := natsConsumer{queue: &queue{w: w}}
	return func(ctx context.Context, cfg receive.Config) {
		assert.NoError(w.t, nats.Receive(ctx, nats.ReceiveConfig{
			Consumer: consumer, Concurrency: w.concurrency, Instrument: cfg.Instrument, Logger: cfg.Logger,
		}, w))
	}
}

const ackWait = 30 * time.Second

// natsConsumer has the methods that Receive calls. While NATS's client is reconnecting, for whatever
// reason, its requests time out.
type natsConsumer struct {
	jetstream.Consumer
	*queue
}

func (natsConsumer) CachedInfo() *jetstream.ConsumerInfo {
	return &jetstream.ConsumerInfo{Config: jetstream.ConsumerConfig{MaxAckPending: 1, AckWait: ackWait}}
}

func (c natsConsumer) Info(context.Context) (*jetstream.ConsumerInfo, error) {
	if c.w.fault.Load() == noFault {
		return c.CachedInfo(), nil
	}
	return nil, context.DeadlineExceeded // at once, because waiting for its mutex would stop virtual time
}

func (c natsConsumer) Next(...jetstream.FetchOpt) (jetstream.Msg, error) {
	if c.w.fault.Load() != noFault {
		time.Sleep(time.Second) // the client waits that much longer than the server
	} else if n := c.take(ackWait); n > 0 {
		return natsMessage{queue: c.queue, delivery: n}, nil
	}
	time.Sleep(2 * time.Second)
	return nil, natsclient.ErrTimeout
}

type natsMessage struct {
	jetstream.Msg
	*queue
	delivery int
}

func (m natsMessage) Metadata() (*jetstream.MsgMetadata, error) {
	return &jetstream.MsgMetadata{NumDelivered: uint64(m.delivery)}, nil
}

func (natsMessage) Subject() string                      { return "orders" }
func (natsMessage) Reply() string                        { return "" }
func (natsMessage) Data() []byte                         { return nil }
func (natsMessage) Headers() natsclient.Header           { return nil }
func (m natsMessage) Ack() error                         { m.finish(); return nil }
func (m natsMessage) Term() error                        { m.finish(); return nil }
func (m natsMessage) InProgress() error                  { m.hide(ackWait); return nil }
func (m natsMessage) NakWithDelay(d time.Duration) error { m.hide(d); return nil }
