package cost

import "github.com/gorm-outbox/outbox"

// singleOutcome sends only one message, whose outcome MySQL writes without a transaction.
var singleOutcome = []entry{{"Processor.ProcessOnce: one message", bounded, func(w *world) error {
	cfg := processorConfig(email)
	cfg.BatchSize = 1
	return w.deliver(cfg, func(p *outbox.Processor) error {
		return yes(p.ProcessOnce(w.t.Context()).Sent == 1, nil)
	})
}}}
