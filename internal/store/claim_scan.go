package store

import (
	"bytes"
	"database/sql"
	"encoding/json"
	"math"
	"time"

	"github.com/gorm-outbox/outbox/policy"
)

// claimRow scans the rows of a claim. Every column has a scanner, because database/sql would use
// reflection for other types, or copy bytes once more.
type claimRow struct {
	// most is the limit on the total size of payloads, beyond which they are left unread; zero: no
	// limit.
	most    int64
	read    int64   // the total size of the payloads so far
	row     Claim   // receives the current row
	into    []any   // the scanners of all columns
	history []byte  // the history of the current row
	block   []Claim // preallocated space for the next claims
}

// scan reads a row. Further columns are scanned into others, which are the same for all rows.
func (r *claimRow) scan(rows *sql.Rows, others ...any) (*Claim, error) {
	if r.into == nil {
		r.into = append(r.columns(), others...)
	}
	r.row = Claim{}
	err := rows.Scan(r.into...)
	if len(r.block) == cap(r.block) { // blocks grow, because most statements return few rows
		r.block = make([]Claim, 0, min(2*cap(r.block)+1, 100))
	}
	r.block = append(r.block, r.row)
	return &r.block[len(r.block)-1], err
}

// columns returns the scanners in the order of the columns.
func (r *claimRow) columns() []any {
	c := &r.row
	return []any{
		intoNumber(&c.ID), intoText(&c.Closed), intoText(&c.TenantID), intoText(&c.Type),
		intoText(&c.Recipient), scanner(r.payload), scanner(r.headers), intoText(&c.MessageID),
		intoText(&c.IdempotencyKey), intoNumber(&c.Attempt), intoNumber(&c.MaxAttempts),
		intoTime(&c.DueAt), intoTime(&c.EnqueuedAt), scanner(r.expiry), intoTime(&c.UnknownSince),
		scanner(r.lastOwner), intoText(&c.OrderingKey), scanner(r.readHistory),
		scanner(r.lastFailure),
	}
}

// payload reads the payload, unless it would exceed the limit on the total size of payloads. The
// first payload is always read, so that a message of any size can be delivered.
func (r *claimRow) payload(v any) error {
	c := &r.row
	payload := bytesOf(v)
	c.Size = len(payload)
	c.Unread = r.most > 0 && r.read > 0 && r.read+int64(c.Size) > r.most
	if c.Unread {
		return nil
	}
	if _, borrowed := v.([]byte); borrowed {
		payload = bytes.Clone(payload)
	}
	c.Payload = payload
	r.read += int64(c.Size)
	return nil
}

func (r *claimRow) headers(v any) error {
	r.row.Headers = decodeHeaders(textOf(v))
	return nil
}

func (r *claimRow) expiry(v any) error {
	microseconds, err := numberOf(v)
	r.row.Expires = true
	r.row.ExpiresIn = saturated(microseconds)
	return err
}

func (r *claimRow) lastOwner(v any) error {
	r.row.Reclaimed = true
	r.row.LastOwner = textOf(v)
	return nil
}

func (r *claimRow) readHistory(v any) error {
	r.history = append(r.history[:0], bytesOf(v)...)
	return nil
}

// lastFailure scans the column with the time of the claim, and sets LastFailure from the history.
// That column is NULL unless the record has a history.
func (r *claimRow) lastFailure(v any) error {
	var now storedTime
	err := now.Scan(v)
	if history := failuresOf(r.history); len(history) > 0 && !r.row.Reclaimed {
		last := history[len(history)-1]
		r.row.LastFailure = &Failure{last.Category, last.Code, max(now.Sub(last.At), 0)}
	}
	return err
}

// pastFailure is an entry in the history of an unfinished record.
type pastFailure struct {
	At       time.Time
	Category policy.Category
	Code     string
}

// failuresOf decodes a history. One that plain SQL has damaged counts as empty.
func failuresOf(history []byte) (failures []pastFailure) {
	if json.Unmarshal(history, &failures) != nil {
		return nil
	}
	return failures
}

// scanner is a function that scans a column. It must copy any bytes that it keeps, because the
// driver reuses them.
type scanner func(v any) error

// Scan implements sql.Scanner. It does nothing for NULL.
func (s scanner) Scan(v any) error {
	if v == nil {
		return nil
	}
	return s(v)
}

func intoText[T ~string](field *T) scanner {
	return func(v any) error {
		*field = T(textOf(v))
		return nil
	}
}

func intoNumber[T int | int64](field *T) scanner {
	return func(v any) error {
		n, err := numberOf(v)
		*field = T(n)
		return err
	}
}

func intoTime(field *time.Time) scanner {
	return func(v any) error {
		var t storedTime
		err := t.Scan(v)
		*field = t.Time
		return err
	}
}

// saturated converts microseconds into a duration, and limits them to its range. A message may
// expire centuries from now.
func saturated(microseconds int64) time.Duration {
	const most = math.MaxInt64 / int64(time.Microsecond)
	return time.Duration(min(max(microseconds, -most), most)) * time.Microsecond
}
