package chaos

import (
	"context"
	"database/sql/driver"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/internal/faultypool"
	"github.com/gorm-outbox/outbox/policy"
	"gorm.io/gorm"
)

// fault is what happens at the first delivery of a message.
type fault int

// The faults of deliveries.
const (
	noFault    fault = iota
	loseReply        // the provider accepts, and its reply is lost
	killAfter        // the worker dies when the provider has accepted
	killBefore       // the worker dies before it calls the provider
	outlive          // the lease expires, and the worker continues after another has taken over
	takeOver         // the delivery of the other worker, which ends after that of the first
)

// plan has the faults of messages by number. It repeats.
var plan = [20]fault{
	1: loseReply, 4: outlive, 6: killAfter, 9: loseReply, 11: outlive, 14: loseReply,
	16: killBefore, 18: outlive,
}

// Of a worker's statements, by number, one in each period fails before it runs, and another loses
// its reply.
const (
	period     = 8
	failBefore = 4
	failAfter  = 7
)

// Causes of repeated deliveries.
const (
	causeReply   = "the provider's response was lost"
	causeKilled  = "the worker was killed before it recorded the result"
	causeExpired = "the lease expired before the result was recorded"
	causeTimeout = "the transport took longer than the Timeout"
	causeError   = "the transport returned an error, and the receiver had accepted"
)

var (
	errStatement = fmt.Errorf("connection lost: %w", driver.ErrBadConn)
	errReply     = errors.New("the provider's response was lost")
)

// killed is the error of a statement after its worker was killed. The worker does not repeat a
// statement after this state, and therefore ends soon.
type killed struct{}

func (killed) Error() string    { return "the worker was killed" }
func (killed) SQLState() string { return "P0001" }

// worker is a processor that can be killed.
type worker struct {
	run       *run
	name      string
	processor *outbox.Processor
	ctx       context.Context // ends with the worker
	stop      context.CancelFunc
	kill      func()

	statements atomic.Int64
	mu         sync.RWMutex // read-locked during each statement
	dead       bool
}

func (r *run) newWorker() (*worker, error) {
	pool, err := r.db.DB()
	if err != nil {
		return nil, err
	}
	w := &worker{run: r}
	w.kill = sync.OnceFunc(w.die)
	w.ctx, w.stop = context.WithCancel(context.Background())
	r.mu.Lock()
	r.named++
	w.name = fmt.Sprintf("chaos-%d", r.named)
	r.mu.Unlock()
	db := r.db.Session(&gorm.Session{NewDB: true, Context: context.Background()})
	db.ConnPool = &faultypool.Pool{DB: pool, Around: w.statement}
	db.Statement.ConnPool = db.ConnPool
	transports := map[string]outbox.Transport{}
	for _, m := range r.messages {
		transports[m.Topic] = w
	}
	w.processor, err = r.plugin.NewProcessor(db, outbox.ProcessorConfig{
		Transports: transports, Owner: w.name, BatchSize: group, Concurrency: 4,
		Lease: 30 * time.Second, Timeout: 10 * time.Second, PollInterval: 100 * time.Millisecond,
		Backoff: policy.Backoff{Base: time.Millisecond, Max: 10 * time.Millisecond},
		OnEvent: r.observe, Logger: slog.New(slog.DiscardHandler),
	})
	return w, err
}

// statement runs a statement of the worker, unless it is to fail.
func (w *worker) statement(_ string, _ []any, run func() error) error {
	w.mu.RLock()
	defer w.mu.RUnlock()
	if w.dead {
		return killed{}
	}
	switch w.statements.Add(1) % period {
	case failBefore:
		w.run.count("statements failed before they ran")
		return errStatement
	case failAfter:
		if err := run(); err != nil {
			return err
		}
		w.run.count("statements ran, and their response was lost")
		return errStatement
	}
	return run()
}

// die ends the worker as a crash does: it writes nothing more and calls no transport. Its leases
// expire, and another worker replaces it.
func (w *worker) die() {
	w.run.count("workers killed")
	w.mu.Lock() // waits for running statements
	w.dead = true
	w.mu.Unlock()
	w.stop()
	_ = w.run.expire(causeKilled, "lease_owner = ?", w.name)
	w.run.start()
}

func (w *worker) isDead() bool {
	w.mu.RLock()
	defer w.mu.RUnlock()
	return w.dead
}

// Send implements outbox.Transport. It calls the transport under test, with the planned fault.
func (w *worker) Send(ctx context.Context, d outbox.Delivery) (string, error) {
	planned := w.run.planned(d)
	if planned == killBefore {
		w.kill()
	}
	if w.isDead() {
		return "", killed{}
	}
	externalID, err := w.run.call(ctx, d)
	if err != nil {
		return "", err
	}
	if ctx.Err() != nil {
		w.run.explain(d.MessageID, d.Attempt, causeTimeout)
		return "", ctx.Err()
	}
	switch planned {
	case loseReply:
		w.run.count("provider responses lost")
		w.run.explain(d.MessageID, d.Attempt, causeReply)
		return "", errReply
	case killAfter:
		w.kill()
	case outlive:
		w.outlive(d)
	case takeOver:
		w.run.awaitRefusal(d)
	}
	return externalID, nil
}

// planned returns the fault of a delivery.
func (r *run) planned(d outbox.Delivery) fault {
	r.mu.Lock()
	defer r.mu.Unlock()
	h := r.history(d.MessageID)
	if h.number < 0 {
		return noFault
	}
	planned := plan[h.number%len(plan)]
	switch h.deliveries++; {
	case h.deliveries == 1:
		return planned
	case h.deliveries == 2 && planned == outlive:
		return takeOver
	}
	return noFault
}

// outlive ends the lease of a delivery, and waits until another worker delivers the message.
func (w *worker) outlive(d outbox.Delivery) {
	if w.run.expire(causeExpired, "id = ?", d.ID) != nil {
		return
	}
	w.run.count("leases expired during a delivery")
	select {
	case <-w.run.find(d.MessageID).again.done:
	case <-w.ctx.Done():
	}
}

// refusalTime is how long the second delivery waits for the result of the first to be refused. An
// outbox that accepts the result has time to write it.
const refusalTime = 250 * time.Millisecond

// awaitRefusal waits until the outbox has refused the late result of another worker, and checks
// that the record does not have it.
func (r *run) awaitRefusal(d outbox.Delivery) {
	h := r.find(d.MessageID)
	timer := time.NewTimer(refusalTime)
	defer timer.Stop()
	select {
	case <-h.refused.done:
		return
	case <-timer.C:
	}
	var sent []outbox.Record
	err := r.table().Select("attempts", "external_id").
		Where("id = ? AND status = ?", d.ID, outbox.StatusSent).Find(&sent).Error
	r.mu.Lock()
	defer r.mu.Unlock()
	h.overwritten = err == nil && len(sent) > 0 && !h.holds(&sent[0])
}

// observe notes the results that the outbox refuses.
func (r *run) observe(_ context.Context, e outbox.Event) {
	if e.Kind == outbox.EventLost {
		r.find(e.MessageID).refused.set()
	}
}
