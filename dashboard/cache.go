package dashboard

import (
	"strings"
	"sync"
	"time"
)

// cache keeps one result for each topic that is being viewed. Reading a result can take most of a
// second, so each is kept for at least twenty times as long as it took to read.
type cache[T any] struct {
	keep time.Duration // the minimum lifetime of a result; the constant fresh if zero

	mu     sync.Mutex
	topics map[string]cached[T]
}

type cached[T any] struct {
	value T
	until time.Time
}

// of returns the cached result for a topic, and calls read if it is missing or has expired. read
// receives a copy of the topic's name, which the result may retain.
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
