package virtual

import (
	"context"
	"regexp"
	"time"

	"gorm.io/gorm"
)

// Trouble is what is wrong with the statements of one process. The zero value is none.
type Trouble struct {
	// Delay returns the additional latency of a statement. It may be nil.
	Delay func() time.Duration
	// Stall, until it is closed, makes every write wait until its context ends, and then commit. This
	// is what PostgreSQL does while its synchronous standby is absent. It may be nil.
	Stall <-chan struct{}
}

// Disturb sets the trouble of a handle from [Database.Connect].
func Disturb(handle *gorm.DB, trouble Trouble) { handle.ConnPool.(*client).trouble.Store(&trouble) }

// writes matches the statements that change a table.
var writes = regexp.MustCompile(`(?m)(^|\()\s*(INSERT|UPDATE|DELETE) `)

// stalls waits while commits are stalled, and reports whether the client has given up.
func (c *client) stalls(ctx context.Context) bool {
	trouble := c.trouble.Load()
	if trouble == nil || trouble.Stall == nil {
		return false
	}
	select {
	case <-trouble.Stall:
		return false
	case <-ctx.Done():
		return true
	}
}
