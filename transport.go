package outbox

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"math/rand/v2"
	"mime"
	"strings"
	"sync"
	"time"

	"github.com/gorm-outbox/outbox/internal/check"
	"github.com/gorm-outbox/outbox/internal/keys"
	"github.com/gorm-outbox/outbox/policy"
)

// Transport delivers the messages of a topic. Send is called concurrently and must return when its
// context is done. externalID is the ID that the provider assigned to the message, and may be
// empty.
//
// A nil error means that the provider accepted the message, and it is not sent again. To say what
// went wrong and whether a retry can help, return an error that wraps a [policy.Failure]. Any other
// error is treated as transient. An error that wraps context.DeadlineExceeded counts as a timeout,
// after which the provider may or may not have accepted the message.
//
// Delivery is at least once, so Send must either pass d.ProviderKey to a provider that supports
// idempotency keys, or be safe to repeat.
type Transport interface {
	Send(ctx context.Context, d Delivery) (externalID string, err error)
}

// TransportFunc is an adapter that allows a function to be used as a [Transport].
type TransportFunc func(ctx context.Context, d Delivery) (string, error)

// Send calls f.
func (f TransportFunc) Send(ctx context.Context, d Delivery) (string, error) { return f(ctx, d) }

// Decode unmarshals a delivery's payload into a T. If that fails, it returns a permanent
// [policy.Failure] with the category payload, because a retry would fail the same way.
func Decode[T any](d Delivery) (T, error) {
	var v T
	if err := json.Unmarshal(d.Payload, &v); err != nil {
		return v, &policy.Failure{Category: policy.CategoryPayload, Code: "decode", Err: err}
	}
	return v, nil
}

// Handle returns a [Transport] that decodes the payload into a T and calls handler, for example to
// handle domain events. A message that cannot be decoded is rejected without calling handler.
func Handle[T any](handler func(ctx context.Context, v T, d Delivery) error) Transport {
	return TransportFunc(func(ctx context.Context, d Delivery) (string, error) {
		v, err := Decode[T](d)
		if err != nil {
			return "", err
		}
		return "", handler(ctx, v, d)
	})
}

// Bytes is a payload that is not JSON, such as a Protobuf or Avro message. The webhook and broker
// transports send Data with its ContentType, and [Decode] returns the Bytes again, in a transport
// or in a consumer. It must be the whole payload: in a field of a struct, it stays JSON. Do not
// embed it, because its MarshalJSON method would then drop the other fields.
//
// The outbox stores it as a JSON array of a reserved marker, the content type and Data in base64.
// That array is what [Delivery].Payload and [Record].Payload contain, and what [Plugin].MaxPayload
// limits. Enqueueing it as a json.RawMessage has the same effect as enqueueing the Bytes.
type Bytes struct {
	// ContentType is a media type with optional parameters, such as "application/x-protobuf".
	// Required; at most 255 printable ASCII characters.
	ContentType string
	// Data may be empty.
	Data []byte
}

// bytesMarker is the first element of a stored Bytes. Its random part keeps it apart from existing
// payloads. Databases reorder the keys of an object but not the elements of an array, so the first
// few bytes tell. An array also fails to decode into a struct, where an object would leave it
// empty.
const bytesMarker = "outbox.Bytes:c41f7be2"

// maxContentType is the limit of AMQP, the lowest of the transports.
const maxContentType = 255

// Validate returns an error if the content type cannot be sent in a header. [Enqueue] calls it.
func (b Bytes) Validate() error {
	kind, _, err := mime.ParseMediaType(b.ContentType)
	if err != nil || !strings.Contains(kind, "/") || len(b.ContentType) > maxContentType ||
		!keys.VisibleASCII(strings.ReplaceAll(b.ContentType, " ", "")) ||
		strings.TrimSpace(b.ContentType) != b.ContentType {
		return errors.New("the ContentType of Bytes must be a media type, such as " +
			"application/x-protobuf, of at most 255 printable ASCII characters")
	}
	return nil
}

// MarshalJSON returns the stored form of b, or the error of Validate.
func (b Bytes) MarshalJSON() ([]byte, error) {
	if err := b.Validate(); err != nil {
		return nil, err
	}
	if b.Data == nil {
		b.Data = []byte{}
	}
	return json.Marshal([]any{bytesMarker, b.ContentType, b.Data})
}

// UnmarshalJSON reads the stored form. It ignores null, and returns an error for any other JSON.
func (b *Bytes) UnmarshalJSON(text []byte) error {
	if string(text) == "null" {
		return nil
	}
	var marker string
	var read Bytes
	parts := []any{&marker, &read.ContentType, &read.Data}
	if json.Unmarshal(text, &parts) != nil || len(parts) != 3 || marker != bytesMarker ||
		read.Data == nil || read.Validate() != nil {
		return errors.New("outbox: the JSON value is not a stored Bytes")
	}
	*b = read
	return nil
}

// HasBytes reports whether the payload is a [Bytes], which Decode[Bytes] returns. It reads only the
// beginning of the payload.
func (d Delivery) HasBytes() bool {
	const space = " \t\r\n"
	rest, array := bytes.CutPrefix(bytes.TrimLeft(d.Payload, space), []byte("["))
	return array && bytes.HasPrefix(bytes.TrimLeft(rest, space), []byte(`"`+bytesMarker+`"`))
}

// Limit returns a transport that calls t at most perSecond times per second in this process, evenly
// spaced. For a limit shared by all processes, use [TopicConfig].Rate.
//
// If t still returns a [policy.Failure] with the category rate_limited and a RetryAfter, all
// messages wait that long, unless RetryAlone is set. The processor also holds the topic in all
// processes; see [Lanes].
//
// A message that would have to wait more than half its Timeout is released instead: it returns to
// the table without using an attempt, and becomes due when it can be sent. Waiting messages occupy
// Concurrency slots, so use a separate Processor for a topic with a low rate. A message that t
// rejects without calling the provider still counts toward the rate.
//
// Limit returns [ErrInvalid] if t is nil or perSecond is not between 0.001 and 1,000,000.
// NewProcessor cannot check this, because a wrapper may hide the Limit.
func Limit(t Transport, perSecond float64) (Transport, error) {
	switch {
	case check.IsNil(t):
		return nil, check.Invalid("the transport passed to Limit is nil")
	case !(perSecond >= check.MinRate && perSecond <= check.MaxRate): // also NaN
		return nil, check.Invalid(
			"the rate passed to Limit is %v, must be %v to %v per second",
			perSecond, check.MinRate, check.MaxRate,
		)
	}
	return &limited{transport: t, rate: perSecond}, nil
}

type limited struct {
	transport Transport
	rate      float64

	mu    sync.Mutex
	next  time.Time // earliest start of the next send
	until time.Time // end of the wait that the provider asked for
}

// Send calls the transport when the rate allows it.
func (l *limited) Send(ctx context.Context, d Delivery) (string, error) {
	if err := l.admit(ctx); err != nil {
		return "", err
	}
	id, err := l.transport.Send(ctx, d)
	l.obey(err)
	return id, err
}

// admit waits until a send may start. It checks again after each wait, because the provider may
// have asked for a longer wait in the meantime.
func (l *limited) admit(ctx context.Context) error {
	for reserved := false; ; reserved = true {
		wait, ok := l.reserve(ctx, reserved)
		if !ok {
			return notYet(wait)
		}
		if wait <= 0 {
			return nil
		}
		pause(ctx, wait)
		if ctx.Err() != nil {
			return notYet(0)
		}
	}
}

// reserve takes the next slot, unless one is already reserved, and returns the wait until then. ok
// is false if the wait is too long for the deadline of ctx.
func (l *limited) reserve(ctx context.Context, reserved bool) (wait time.Duration, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := time.Now()
	start := later(now, l.until)
	if !reserved {
		start = later(start, l.next)
	}
	wait = start.Sub(now)
	if deadline, bounded := ctx.Deadline(); ctx.Err() != nil ||
		bounded && wait > deadline.Sub(now)/2 {
		return wait, false
	}
	if !reserved {
		l.next = start.Add(time.Duration(float64(time.Second) / l.rate))
	}
	return wait, true
}

// later returns the later of two times.
func later(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}

// notYet returns the failure that releases a message. It adds a random delay, so that messages
// released together do not return together.
func notYet(wait time.Duration) error {
	spread := time.Duration(rand.Float64() * float64(min(wait, time.Minute)) / 4)
	return &policy.Failure{
		Category: policy.CategoryRateLimited, Code: "held_back", RetryAfter: wait + spread,
		Unattempted: true,
	}
}

// maxHalt is the longest time for which one answer of the provider stops all sends.
const maxHalt = time.Hour

// obey stores the wait that the provider asked for.
func (l *limited) obey(err error) {
	f, _ := policy.AsFailure(err)
	if err == nil || f.Category != policy.CategoryRateLimited || f.RetryAfter <= 0 || f.RetryAlone {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.until = later(l.until, time.Now().Add(min(f.RetryAfter, maxHalt)))
}

// pause waits for d or until ctx ends.
func pause(ctx context.Context, d time.Duration) {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-ctx.Done():
	}
}
