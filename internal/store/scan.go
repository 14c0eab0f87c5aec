package store

import (
	"database/sql"
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/gorm-outbox/outbox/policy"
)

// claimRow scans a row of a claim as the values that the driver returns. For other types,
// database/sql would use reflection for each column.
type claimRow struct {
	values [17]any
	into   []any   // pointers to the values, and to those of further columns
	most   int64   // bytes of payloads, after which they are left unread; zero: no limit
	read   int64   // bytes so far
	block  []Claim // the next claims are allocated together
}

// scan reads a row. Further columns are scanned into others, which are the same for all rows.
func (r *claimRow) scan(rows *sql.Rows, others ...any) (*Claim, error) {
	if r.into == nil {
		for i := range r.values {
			r.into = append(r.into, &r.values[i])
		}
		r.into = append(r.into, others...)
	}
	if err := rows.Scan(r.into...); err != nil {
		return &Claim{}, err
	}
	return r.claim()
}

// claim converts the values, in the order of the columns.
func (r *claimRow) claim() (_ *Claim, wrong error) {
	next := 0
	column := func() any { next++; return r.values[next-1] }
	text := func() string { return textOf(column()) }
	number := func() int64 {
		n, err := numberOf(column())
		wrong = errors.Join(wrong, err)
		return n
	}
	at := func() time.Time {
		var t instant
		wrong = errors.Join(wrong, t.Scan(column()))
		return t.Time
	}
	c := r.next()
	c.ID = number()
	c.Closed = policy.Status(text())
	c.TenantID = text()
	c.Type = text()
	c.Recipient = text()
	r.payload(c, column())
	c.Headers = decodeHeaders(textOf(column()))
	c.MessageID = text()
	c.IdempotencyKey = text()
	c.Attempt = int(number())
	c.MaxAttempts = int(number())
	c.DueAt = at()
	c.EnqueuedAt = at()
	if left := column(); left != nil {
		microseconds, err := numberOf(left)
		wrong = errors.Join(wrong, err)
		c.Expires = true
		c.ExpiresIn = saturated(microseconds)
	}
	c.UnknownSince = at()
	if owner := column(); owner != nil {
		c.Reclaimed = true
		c.LastOwner = textOf(owner)
	}
	c.OrderingKey = text()
	return c, wrong
}

// next returns an empty claim. Blocks grow, because most statements return few rows.
func (r *claimRow) next() *Claim {
	if len(r.block) == cap(r.block) {
		r.block = make([]Claim, 0, min(2*cap(r.block)+1, 100))
	}
	r.block = r.block[:len(r.block)+1]
	return &r.block[len(r.block)-1]
}

// payload sets the payload of a claim, unless it is too much. The first one is always read, so that
// a claim can deliver any message.
func (r *claimRow) payload(c *Claim, value any) {
	payload := bytesOf(value)
	c.Size = len(payload)
	c.Unread = r.most > 0 && r.read > 0 && r.read+int64(c.Size) > r.most
	if !c.Unread {
		c.Payload = payload
		r.read += int64(c.Size)
	}
}

// saturated converts microseconds into a duration, and limits them to its range. A message may
// expire centuries from now.
func saturated(microseconds int64) time.Duration {
	const most = math.MaxInt64 / int64(time.Microsecond)
	return time.Duration(min(max(microseconds, -most), most)) * time.Microsecond
}

// textOf, bytesOf and numberOf convert values of drivers. A driver may return a text as bytes, and
// a computed number as a text.
func textOf(v any) string {
	switch v := v.(type) {
	case string:
		return v
	case []byte:
		return string(v)
	default:
		return ""
	}
}

func bytesOf(v any) []byte {
	switch v := v.(type) {
	case string:
		return []byte(v)
	case []byte:
		return v
	default:
		return nil
	}
}

func numberOf(v any) (int64, error) {
	switch v := v.(type) {
	case int64:
		return v, nil
	case float64:
		return int64(v), nil
	default:
		n, err := strconv.ParseInt(textOf(v), 10, 64)
		if err != nil {
			err = fmt.Errorf("a number came as %T", v)
		}
		return n, err
	}
}

// textTime is the layout of times that are returned as texts. They are in UTC and can have any
// number of decimals.
const textTime = "2006-01-02 15:04:05"

// instant scans a timestamp. NULL becomes the zero time. Drivers of SQLite return a text if they do
// not know the column's type, and MySQL's statements return texts.
type instant struct{ time.Time }

// Scan implements sql.Scanner.
func (i *instant) Scan(v any) (err error) {
	switch v := v.(type) {
	case nil:
		i.Time = time.Time{}
	case time.Time:
		i.Time = v
	case string:
		i.Time, err = time.Parse(textTime, strings.TrimSuffix(v, "+00:00"))
	case []byte:
		err = i.Scan(string(v))
	default:
		err = fmt.Errorf("a timestamp came as %T", v)
	}
	return err
}
