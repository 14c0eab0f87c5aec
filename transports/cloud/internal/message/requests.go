package message

import (
	"context"
	"sync"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/internal/handback"
	"github.com/gorm-outbox/outbox/policy"
)

// maxRequests is the number of requests of one batch that run at the same time.
const maxRequests = 16

// Request sends the messages of a batch that have these indices, and stores their results. An
// error is the result of all of them.
type Request func(indices []int) error

// Send makes a request for each part of a batch, and returns what an [outbox.BatchFunc] does. If a
// single request fails, that is the failure of the batch. Of several, some may succeed, so Send
// stores their failures in results, and halves a part that is refused.
func Send(
	ctx context.Context, parts [][]int, results []outbox.BatchResult, request Request,
) ([]outbox.BatchResult, error) {
	if len(parts) == 1 {
		if err := request(parts[0]); err != nil {
			return nil, err
		}
		return results, nil
	}
	var running sync.WaitGroup
	slots := make(chan struct{}, maxRequests)
	for n, part := range parts {
		slots <- struct{}{}
		if n >= maxRequests && handback.Due(ctx) {
			<-slots
			fail(part, results, handback.Failure())
			continue
		}
		running.Go(func() {
			defer func() { <-slots }()
			sendPart(ctx, part, results, request)
		})
	}
	running.Wait()
	return results, nil
}

func sendPart(ctx context.Context, part []int, results []outbox.BatchResult, request Request) {
	var err error = &policy.Failure{Category: policy.CategoryTimeout, Code: "not_started"}
	if ctx.Err() == nil {
		err = request(part)
	}
	if half := len(part) / 2; half > 0 && policy.Classify(err) == policy.Permanent {
		sendPart(ctx, part[:half], results, request)
		if handback.Due(ctx) {
			fail(part[half:], results, handback.Failure())
		} else {
			sendPart(ctx, part[half:], results, request)
		}
	} else if err != nil {
		fail(part, results, err)
	}
}

func fail(part []int, results []outbox.BatchResult, err error) {
	for _, i := range part {
		results[i] = outbox.BatchResult{Err: err}
	}
}
