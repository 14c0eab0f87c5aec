package kafka

import (
	"context"
	"sync"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// reach checks that a broker responds, before the first record and after a connection failure.
// Without a connection, a record would stay in the client until the attempt ends. The outcome would
// be unknown, and the failure would not show a wrong password.
func (t *Transport) reach(ctx context.Context) error {
	if t.reached.Load() {
		return nil
	}
	if err := t.reaching.Acquire(ctx, 1); err != nil {
		return unreached(err)
	}
	defer t.reaching.Release(1)
	if t.reached.Load() {
		return nil
	}
	if err := pingAll(ctx, t.cfg.Client); err != nil {
		// A refresh outlasts the attempt, and can find brokers that the client does not know yet.
		if ctx.Err() != nil {
			t.cfg.Client.ForceMetadataRefresh()
		}
		return unreached(err)
	}
	t.reached.Store(true)
	return nil
}

// pingAll asks the known brokers together, and returns nil at the first response. Client.Ping alone
// always begins with the same broker, and one that is cut off would use up every attempt.
//
// The other requests then go on until ctx ends, because canceling one closes its connection.
func pingAll(ctx context.Context, client *kgo.Client) error {
	brokers := client.DiscoveredBrokers()
	ctx, cancel := context.WithCancel(ctx)
	var asking sync.WaitGroup
	defer func() { go func() { asking.Wait(); cancel() }() }()

	results := make(chan error, 1+len(brokers))
	asking.Go(func() { results <- client.Ping(ctx) }) // it tries the seeds too
	for _, broker := range brokers {
		asking.Go(func() { results <- ping(ctx, broker) })
	}
	// A new client takes its seeds in turn, and learns the brokers from the first that responds.
	// It repeats these requests after an error, so only their success is awaited.
	discovered := make(chan struct{})
	if seeds := client.SeedBrokers(); len(brokers) == 0 && len(seeds) > 1 {
		report := sync.OnceFunc(func() { close(discovered) })
		for range seeds {
			asking.Go(func() {
				if ping(ctx, client) == nil {
					report()
				}
			})
		}
	}
	var failure error
	for range cap(results) {
		select {
		case <-discovered:
			return nil
		case err := <-results:
			if err == nil {
				return nil
			}
			if !answered(failure) { // a wrong password says more than a missing connection
				failure = err
			}
		}
	}
	cancel()
	return failure
}

// ping requests the list of brokers.
func ping(ctx context.Context, broker kmsg.Requestor) error {
	request := kmsg.NewPtrMetadataRequest()
	request.Topics = []kmsg.MetadataRequestTopic{} // nil would mean all
	_, err := broker.Request(ctx, request)
	return err
}
