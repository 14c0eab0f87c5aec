package outboxtest

import (
	"context"
	"runtime"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/policy"
)

// Result is how a [Recorder] responds to one delivery. The zero value accepts the message with a
// generated ID.
type Result struct {
	play func(ctx context.Context, d outbox.Delivery) (externalID string, err error)
}

// Do calls f and returns its results.
func Do(f func(ctx context.Context, d outbox.Delivery) (externalID string, err error)) Result {
	return Result{f}
}

// Accept accepts the message with the given external ID.
func Accept(externalID string) Result {
	return Do(func(context.Context, outbox.Delivery) (string, error) { return externalID, nil })
}

// Fail returns err. An error that is not a [policy.Failure] is transient.
func Fail(err error) Result {
	return Do(func(context.Context, outbox.Delivery) (string, error) { return "", err })
}

// Refuse returns a permanent failure, regardless of the category's default class.
func Refuse(category policy.Category, code string) Result {
	return Fail(&policy.Failure{Category: category, Code: code, Class: policy.Permanent})
}

// Panic panics with v.
func Panic(v any) Result {
	return Do(func(context.Context, outbox.Delivery) (string, error) { panic(v) })
}

// Exit terminates the transport's goroutine, as t.FailNow does.
func Exit() Result {
	return Do(func(context.Context, outbox.Delivery) (string, error) {
		runtime.Goexit()
		return "", nil
	})
}

// Hang blocks until the attempt's context is done, and returns the context's error.
func Hang() Result {
	return Do(func(ctx context.Context, _ outbox.Delivery) (string, error) {
		<-ctx.Done()
		return "", ctx.Err()
	})
}

// IgnoreContext ignores the attempt's context. It blocks until the channel is closed, then accepts
// the message.
func IgnoreContext(until <-chan struct{}) Result {
	return Do(func(context.Context, outbox.Delivery) (string, error) {
		<-until
		return "", nil
	})
}
