package dashboard

import (
	"strings"
	"sync"
	"time"
)

// cache keeps a result for each topic that somebody looks at. Reading one can take a large part of
// a second, so it happens so rarely that it fills a twentieth of the time.
type cache[T any] struct {
	keep time.Duration // how long a result is kept at least; zero: as long as the statistics

	mu     sync.Mutex
	topics map[string]cached[T]
}

type cached[T any] struct {
	value T
	until time.Time
}

// of returns the result for a topic, and calls read if it has none that is fresh. The argument of
// read is a copy of the topic's name that the result may keep.
func (c *cache[T]) of(topic string, read func(topic string) (T, error)) (T, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	began := time.Now()
	if kept := c.topics[topic]; began.Before(kept.until) {
		return kept.value, nil
	}
	topic = strings.Clone(topic) // Fiber reuses the memory of a request's strings
	value, err := read(topic)
	if err != nil {
		return value, err
	}
	if c.topics == nil {
		c.topics = map[string]cached[T]{}
	}
	c.topics[topic] = cached[T]{value, time.Now().Add(max(c.keep, fresh) + 20*time.Since(began))}
	return value, nil
}
