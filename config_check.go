package outbox

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/gorm-outbox/outbox/internal/check"
	"github.com/gorm-outbox/outbox/internal/worker"
	"github.com/gorm-outbox/outbox/policy"
)

// validate checks a configuration with defaults.
func (c ProcessorConfig) validate() error {
	var found check.Problems
	found.Unless(len(c.Transports)+len(c.Topics) > 0,
		"Transports is empty; it maps each topic to the transport that delivers it")
	for name := range c.Transports {
		_, both := c.Topics[name]
		found.Unless(!both, "topic %q is in both Transports and Topics; keep it in Topics only",
			name)
	}
	check.Between(&found, "Concurrency", c.Concurrency, 1, maxConcurrency)
	found.Unless(c.MaxBytes >= minMaxBytes,
		"MaxBytes is %d, must be at least %d", c.MaxBytes, minMaxBytes)
	check.Between(&found, "Lease", c.Lease, minLease, maxLease)
	check.Between(&found, "PollInterval", c.PollInterval, time.Millisecond, maxLease)
	if c.BatchSize != 0 {
		check.Between(&found, "BatchSize", c.BatchSize, 1, worker.MaxBatchSize)
	}
	c.checkTimeout(&found, "Timeout", c.Timeout)
	check.Between(&found, "StopTimeout", c.StopTimeout, 0, maxLease)
	found.Unless(check.Text("Owner", c.Owner, maxName) == nil,
		"Owner must be valid UTF-8 of at most %d characters", maxName)
	found.AddIn("Backoff", c.Backoff.Validate())
	c.Retention.check(&found)
	found.Unless(c.Retention.Topics == nil,
		"Retention.Topics is set, but a processor always cleans up the topics that it delivers")
	topics := c.topics()
	for _, name := range slices.Sorted(maps.Keys(topics)) {
		c.checkTopic(&found, name, topics[name])
	}
	return found.Err("processor")
}

func (c ProcessorConfig) checkTopic(found *check.Problems, name string, topic TopicConfig) {
	place := fmt.Sprintf("topic %q", name)
	found.AddIn(place, checkTopicName(name))
	found.Unless(!check.IsNil(topic.Transport), "the transport of topic %q is nil", name)
	found.Unless(serves(topic.Transport, name),
		"the transport of topic %q has no handler for the topic", name)
	found.Unless(topic.OnDead == OnDeadContinue || topic.OnDead == OnDeadBlock,
		"topic %q: OnDead is %q, must be OnDeadContinue or OnDeadBlock", name, topic.OnDead)
	if topic.Concurrency != 0 {
		check.Between(found, place+": Concurrency", topic.Concurrency, 1, maxConcurrency)
	}
	if topic.PerTenant != 0 {
		check.Between(found, place+": PerTenant", topic.PerTenant, 1, maxConcurrency)
	}
	if topic.Timeout != 0 {
		c.checkTimeout(found, place+": Timeout", topic.Timeout)
	}
	found.AddIn(place+": Backoff", topic.Backoff.WithDefaults().Validate())
	checkClasses(found, place, topic.Classes)
	found.AddIn(place+": Breaker", topic.Breaker.Validate())
	found.AddIn(place+": Rate", topic.Rate.Validate())
}

// checkTimeout checks a timeout. If the Lease is invalid, half of it is not used as the upper
// bound, and a timeout that defaulted to half of it is not reported.
func (c ProcessorConfig) checkTimeout(found *check.Problems, name string, timeout time.Duration) {
	switch sound := c.Lease >= minLease; {
	case sound && (timeout < minTimeout || timeout > c.Lease/2):
		found.Addf(
			"%s is %v, must be at least %v and at most half the Lease, %v", name, timeout,
			minTimeout, c.Lease/2,
		)
	case !sound && timeout < minTimeout && timeout != c.Lease/2:
		found.Addf("%s is %v, must be at least %v", name, timeout, minTimeout)
	}
}

// fixedCategories cannot be in [TopicConfig].Classes. A stop must not reject a message, and a
// suppressed one must not be sent after all.
var fixedCategories = []policy.Category{
	policy.CategoryTimeout, policy.CategoryPanic, policy.CategorySuppressed,
	policy.CategoryDeferred, policy.CategoryOutcomeUnknown, policy.CategoryLeaseExpired,
	policy.CategoryAttemptsExhausted,
}

func checkClasses(found *check.Problems, place string, classes map[policy.Category]policy.Class) {
	for _, key := range slices.Sorted(maps.Keys(classes)) {
		category, _, _ := strings.Cut(string(key), "/")
		found.Unless(category != "" && !slices.Contains(fixedCategories, policy.Category(category)),
			"%s: Classes cannot list the category %q", place, category)
		class := classes[key]
		found.Unless(class == "" || class == policy.Transient || class == policy.Permanent,
			"%s: Classes[%q] is %q, must be Transient, Permanent or empty", place, key, class)
	}
}
