package outbox

import (
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/gorm-outbox/outbox/internal/worker"
	"github.com/gorm-outbox/outbox/policy"
)

// shortestRetries is the retry period below which a processor warns. Many outages of providers last
// longer.
const shortestRetries = time.Hour

// warnings reports settings that are valid but do not fit together. maxAttempts comes from the
// Plugin: the number of attempts is set where messages are enqueued, but the delays between them
// where messages are delivered.
func (c ProcessorConfig) warnings(maxAttempts int) (warnings []string) {
	if worst := c.longestRound(); worst > c.Lease {
		warnings = append(warnings,
			fmt.Sprintf("lease of %v is too short for the queue: a batch of %d with %d at a time "+
				"and a timeout of %v may take %v, and messages that are not started in time "+
				"are released; raise Lease or Concurrency, or lower BatchSize or Timeout",
				c.Lease, c.BatchSize, c.Concurrency, c.Timeout, worst))
	}
	if short := c.shortRetries(maxAttempts); len(short) > 0 {
		warnings = append(warnings,
			fmt.Sprintf("retries run out quickly (%s): messages on these topics fail if their "+
				"provider is down for longer; raise Plugin.MaxAttempts, now %d, or Backoff",
				strings.Join(short, ", "), maxAttempts))
	}
	if topics := c.defeatedBatches(); len(topics) > 0 {
		warnings = append(warnings,
			fmt.Sprintf("batches of %s may be small: with AtMostOnce and grouped batches, a call "+
				"has at most one message per free sender; raise Concurrency if that is too slow",
				strings.Join(topics, ", ")))
	}
	if keys := c.misspelledClasses(); len(keys) > 0 {
		warnings = append(warnings,
			fmt.Sprintf("keys of Classes may have no effect (%s): they must match exactly, as in "+
				`"rate_limited" or "template/132015"`, strings.Join(keys, ", ")))
	}
	return warnings
}

// misspelledClasses describes the keys of Classes that are near misses.
func (c ProcessorConfig) misspelledClasses() (keys []string) {
	for name, topic := range c.Topics {
		for key := range topic.Classes {
			if nearMiss(string(key)) {
				keys = append(keys, fmt.Sprintf("%q in topic %q", key, name))
			}
		}
	}
	slices.Sort(keys)
	return keys
}

// nearMiss reports whether a key has spaces around its code, or differs from a predefined category
// only in case and separators. Any other category may be one that the transport has defined.
func nearMiss(key string) bool {
	category, code, _ := strings.Cut(key, "/")
	letters := strings.NewReplacer("_", "", "-", "", " ", "").Replace
	for _, known := range append(policy.TransientCategories(), policy.PermanentCategories()...) {
		name := string(known)
		if category != name && strings.EqualFold(letters(category), letters(name)) {
			return true
		}
	}
	return code != strings.TrimSpace(code)
}

// defeatedBatches returns the topics that combine AtMostOnce with grouped batches.
func (c ProcessorConfig) defeatedBatches() (topics []string) {
	for name, topic := range c.Topics {
		if b, ok := topic.Transport.(*batched); ok && b.cfg.Group != nil && topic.AtMostOnce {
			topics = append(topics, strconv.Quote(name))
		}
	}
	slices.Sort(topics)
	return topics
}

// shortRetries describes the topics whose messages are retried for less than shortestRetries.
func (c ProcessorConfig) shortRetries(maxAttempts int) (short []string) {
	spans := c.retrySpans(maxAttempts)
	for _, topic := range slices.Sorted(maps.Keys(spans)) {
		if spans[topic] < shortestRetries {
			short = append(short, fmt.Sprintf("%s after %v", topic, spans[topic]))
		}
	}
	return short
}

// unlistedTopics warns about topics that are not in the Topics of the Plugin. This is not an error,
// because a topic that the application no longer uses may still have messages.
func (c ProcessorConfig) unlistedTopics(listed []string) string {
	if len(listed) == 0 {
		return ""
	}
	var unlisted []string
	for _, topic := range slices.Sorted(maps.Keys(c.topics())) {
		if !slices.Contains(listed, topic) {
			unlisted = append(unlisted, strconv.Quote(topic))
		}
	}
	if len(unlisted) == 0 {
		return ""
	}
	return fmt.Sprintf("no new messages for %s: Enqueue accepts only Plugin.Topics "+
		"(%s); check the spelling", strings.Join(unlisted, ", "), strings.Join(listed, ", "))
}

// retrySpans maps each topic to the longest outage of its provider that its messages survive.
func (c ProcessorConfig) retrySpans(maxAttempts int) map[string]time.Duration {
	spans := map[string]time.Duration{}
	for name, topic := range c.workerSettings().Topics {
		spans[name] = topic.Backoff.Span(maxAttempts)
	}
	return spans
}

// longestRound returns how long a batch takes if every attempt times out. Without a BatchSize,
// batches adapt to the speed of the transports.
func (c ProcessorConfig) longestRound() time.Duration {
	rounds := (c.BatchSize + c.Concurrency - 1) / c.Concurrency
	return time.Duration(rounds)*c.Timeout + worker.LeaseMargin
}

func logWarnings(log *slog.Logger, warnings []string) {
	for _, warning := range warnings {
		log.Warn("outbox: inconsistent settings", "warning", warning)
	}
}

// logStart logs the topics that a processor delivers, and how long it retries their messages.
func (p *Processor) logStart() {
	spans := p.cfg.retrySpans(p.plugin.MaxAttempts)
	var retries []any
	for _, topic := range slices.Sorted(maps.Keys(spans)) {
		retries = append(retries, slog.String(topic, spans[topic].String()))
	}
	p.cfg.Logger.Info("outbox: delivering", "table", p.plugin.Table,
		slog.Group("retries_for", retries...))
}
