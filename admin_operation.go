package outbox

import (
	"context"
	"encoding/json"
	"reflect"
	"sync/atomic"
	"time"

	"github.com/gorm-outbox/outbox/internal/store"
	"gorm.io/gorm"
	"gorm.io/gorm/schema"
)

// OperationState is the state of an [Operation].
type OperationState string

// The states of an operation.
const (
	OperationRunning  OperationState = "running"
	OperationFinished OperationState = "finished"
	OperationStopped  OperationState = "stopped" // somebody stopped it; what it did stays done
	OperationFailed   OperationState = "failed"  // by an error; what it did stays done
	OperationLost     OperationState = "lost"    // its process died, or has lost the database
)

// Operation records what a person did: a pause, or a change of many messages such as a [Redrive].
// All processes see it, and each can stop it. The command outbox and the dashboard record their
// operations. An application can do so for its own tools.
type Operation struct {
	// ID is set when the operation has begun. Ids increase.
	ID int64 `json:"id"`
	// Action is a name such as redrive, at most 200 characters. Required.
	Action string `json:"action"`
	// Actor is who did it, at most 200 characters. It may be empty.
	Actor string `json:"actor"`
	// Filter selects the messages. Its Recipient is stored as "(hidden)", and at most 1000 IDs are
	// stored.
	Filter Filter `json:"filter"`
	// Note is a comment, at most 200 characters.
	Note string `json:"note"`
	// Count is the number of messages that the person has confirmed. Zero: unknown.
	Count int64 `json:"count"`
	// Rate is the number of messages that become due per second. Zero: all at once.
	Rate float64 `json:"rate"`

	// Done is the number of messages so far.
	Done int64 `json:"done"`
	// State is running until the operation ends.
	State OperationState `json:"state"`
	// Began is when it began, by the database clock.
	Began time.Time `json:"began"`
	// Ended is when it ended. Nil: it is running or lost.
	Ended *time.Time `json:"ended"`
}

// MarshalJSON encodes only the fields of Filter that are set, with snake_case names.
func (o Operation) MarshalJSON() ([]byte, error) {
	type fields Operation
	filter := map[string]any{}
	set := reflect.ValueOf(o.Filter)
	for i := range set.NumField() {
		if v := set.Field(i); !v.IsZero() {
			name := schema.NamingStrategy{}.ColumnName("", set.Type().Field(i).Name)
			filter[name] = v.Interface()
		}
	}
	return json.Marshal(struct {
		fields
		Filter map[string]any `json:"filter"`
	}{fields(o), filter})
}

const (
	// operationBeat is how often a running operation writes that it is alive.
	operationBeat = time.Second
	// operationLost is how long an operation must be silent to count as lost.
	operationLost = 30 * time.Second
	// operationEnd limits the last write of an operation, whose context may have ended.
	operationEnd = 5 * time.Second

	hidden  = "(hidden)"
	keptIDs = 1000
)

// BeginOperation records an operation that begins, and returns it with its ID. Pass it to
// [RunOperation]. An operation with the State finished is over at once, such as a pause. The table
// keeps the last 1000 operations.
func BeginOperation(db *gorm.DB, o Operation) (Operation, error) {
	return Plugin{}.BeginOperation(db, o)
}

// BeginOperation is like the function [BeginOperation], for the plugin's table.
func (p Plugin) BeginOperation(db *gorm.DB, o Operation) (Operation, error) {
	in, err := p.find(db)
	if err != nil {
		return o, err
	}
	var found problems
	for _, field := range []struct{ name, value string }{
		{"Action", o.Action}, {"Actor", o.Actor}, {"Note", o.Note},
	} {
		found.add(checkText(field.name, field.value, maxName))
	}
	found.unless(o.Action != "", "Action is empty")
	found.unless(o.State == "" || o.State == OperationFinished,
		"State is %q, must be finished or empty", o.State)
	found.add(checkRate("Rate", o.Rate))
	if o.Filter.selects() {
		_, err := in.selection(o.Filter)
		found.add(err)
	}
	if err := found.err("operation"); err != nil {
		return o, err
	}
	ended := o.State != ""
	if !ended {
		o.State = OperationRunning
	}
	row, err := o.stored()
	if err == nil {
		o.ID, err = in.store.AddOperation(db, row, ended)
	}
	return o, wrap("begin operation", err)
}

// stored converts the operation for the store, without private texts.
func (o Operation) stored() (store.Operation, error) {
	if o.Filter.Recipient != "" {
		o.Filter.Recipient = hidden
	}
	o.Filter.IDs = o.Filter.IDs[:min(len(o.Filter.IDs), keptIDs)]
	selection, err := json.Marshal(o.Filter)
	return store.Operation{
		Action: o.Action, Actor: o.Actor, Selection: string(selection), State: string(o.State),
		Done: o.Done, Count: o.Count, Rate: store.Thousandths(o.Rate), Note: o.Note,
	}, err
}

// RunOperation calls do, and records its progress and its end. do passes on the handle and the
// progress, for example to [Redrive]. If somebody calls [StopOperation], in any process, the
// context of the handle ends within about a second. RunOperation returns the operation as it has
// ended, and the error of do.
func RunOperation(
	db *gorm.DB, o Operation, do func(db *gorm.DB, progress func(done int64)) (int64, error),
) (Operation, error) {
	return Plugin{}.RunOperation(db, o, do)
}

// RunOperation is like the function [RunOperation], for the plugin's table.
func (p Plugin) RunOperation(
	db *gorm.DB, o Operation, do func(db *gorm.DB, progress func(done int64)) (int64, error),
) (Operation, error) {
	in, err := p.find(db)
	if err != nil {
		return o, err
	}
	ctx, cancel := context.WithCancel(contextOf(db))
	defer cancel()
	var done atomic.Int64
	beaten := make(chan struct{})
	go func() {
		defer close(beaten)
		in.beat(ctx, db, o.ID, &done, cancel)
	}()
	o.Done, err = do(db.WithContext(ctx), done.Store)
	switch {
	case err == nil:
		o.State = OperationFinished
	case ctx.Err() != nil:
		o.State = OperationStopped
	default:
		o.State = OperationFailed
	}
	cancel()
	<-beaten
	last, stop := context.WithTimeout(context.WithoutCancel(contextOf(db)), operationEnd)
	defer stop()
	// After an error, the operation counts as lost.
	_, _ = in.store.UpdateOperation(db.WithContext(last), o.ID, o.Done, string(o.State))
	return o, err
}

// beat records the progress of an operation until ctx ends, and calls stop if somebody asks for it.
// An error does not matter: the next beat may succeed, and the work goes on.
func (in *installation) beat(
	ctx context.Context, db *gorm.DB, id int64, done *atomic.Int64, stop func(),
) {
	ticker := time.NewTicker(operationBeat)
	defer ticker.Stop()
	for {
		select {
		case <-ticker.C:
		case <-ctx.Done():
			return
		}
		asked, err := in.store.UpdateOperation(db.WithContext(ctx), id, done.Load(), "")
		if err == nil && asked {
			stop()
		}
	}
}

// StopOperation asks an operation to stop after its current chunk, in whatever process it runs. It
// reports whether the operation was running.
func StopOperation(db *gorm.DB, id int64) (bool, error) { return Plugin{}.StopOperation(db, id) }

// StopOperation is like the function [StopOperation], for the plugin's table.
func (p Plugin) StopOperation(db *gorm.DB, id int64) (bool, error) {
	in, err := p.find(db)
	if err != nil {
		return false, err
	}
	stopped, err := in.store.StopOperation(db, id, string(OperationRunning))
	return stopped, wrap("stop operation", err)
}

// Operations returns the newest operations, newest first. limit is 1 to 1000.
func Operations(db *gorm.DB, limit int) ([]Operation, error) {
	return Plugin{}.Operations(db, limit)
}

// Operations is like the function [Operations], for the plugin's table.
func (p Plugin) Operations(db *gorm.DB, limit int) ([]Operation, error) {
	if limit < 1 || limit > maxPage {
		return nil, invalid("operations: the limit is %d, must be 1 to %d", limit, maxPage)
	}
	return p.operations(db, 0, limit)
}

// GetOperation returns one operation. The error wraps gorm.ErrRecordNotFound if there is none.
func GetOperation(db *gorm.DB, id int64) (Operation, error) { return Plugin{}.GetOperation(db, id) }

// GetOperation is like the function [GetOperation], for the plugin's table.
func (p Plugin) GetOperation(db *gorm.DB, id int64) (Operation, error) {
	if id < 1 {
		return Operation{}, wrap("operation", gorm.ErrRecordNotFound)
	}
	found, err := p.operations(db, id, 1)
	if err == nil && len(found) == 0 {
		err = wrap("operation", gorm.ErrRecordNotFound)
	}
	if err != nil {
		return Operation{}, err
	}
	return found[0], nil
}

func (p Plugin) operations(db *gorm.DB, id int64, limit int) ([]Operation, error) {
	in, err := p.find(db)
	if err != nil {
		return nil, err
	}
	rows, err := in.store.Operations(db, id, limit)
	found := make([]Operation, 0, len(rows))
	for _, r := range rows {
		o := Operation{
			ID: r.ID, Action: r.Action, Actor: r.Actor, Note: r.Note, Count: r.Count,
			Rate: float64(r.Rate) / 1000, Done: r.Done, State: OperationState(r.State),
			Began: r.Began,
		}
		_ = json.Unmarshal([]byte(r.Selection), &o.Filter) // of a later release: what is known
		if !r.Ended.IsZero() {
			ended := r.Ended.UTC()
			o.Ended = &ended
		}
		if o.State == OperationRunning && r.Quiet > operationLost {
			o.State = OperationLost
		}
		found = append(found, o)
	}
	return found, wrap("operations", err)
}
