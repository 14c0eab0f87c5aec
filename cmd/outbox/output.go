package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"text/tabwriter"
	"time"
	"unicode"

	"github.com/gorm-outbox/outbox"
)

// print writes a result to stdout: v as JSON with --json, and the output of text otherwise. Tabs in
// the text separate aligned columns.
func (c *call) print(v any, text func(w io.Writer)) error {
	var buffer bytes.Buffer
	if c.json {
		encoder := json.NewEncoder(&buffer)
		encoder.SetEscapeHTML(false)
		encoder.SetIndent("", "  ")
		if err := encoder.Encode(v); err != nil {
			return err
		}
		_, err := io.WriteString(c.stdout, cleanJSON(buffer.String()))
		return err
	}
	table := tabwriter.NewWriter(&buffer, 0, 0, 2, ' ', 0)
	text(table)
	if err := table.Flush(); err != nil {
		return err
	}
	_, err := c.stdout.Write(buffer.Bytes())
	return err
}

// cleanJSON escapes the control characters and direction marks that encoding/json leaves as they
// are, because a terminal obeys them. They occur only within strings, whose values do not change.
func cleanJSON(document string) string {
	var b strings.Builder
	for _, r := range document {
		if r != '\n' && unicode.In(r, unicode.Cc, unicode.Bidi_Control) {
			_, _ = fmt.Fprintf(&b, `\u%04x`, r)
		} else {
			b.WriteRune(r)
		}
	}
	return b.String()
}

// row writes one line of a table. Cells may contain data from outside, so it escapes control
// characters.
func row(w io.Writer, cells ...any) {
	texts := make([]string, len(cells))
	for i, cell := range cells {
		if texts[i] = clean(fmt.Sprint(cell)); texts[i] == "" {
			texts[i] = "-"
		}
	}
	_, _ = fmt.Fprintln(w, strings.Join(texts, "\t"))
}

// clean escapes characters that are not printable: control characters, line breaks and marks that
// change the text direction.
func clean(text string) string {
	var b strings.Builder
	for _, r := range text {
		if unicode.IsPrint(r) {
			b.WriteRune(r)
		} else {
			b.WriteString(strings.Trim(strconv.QuoteRuneToASCII(r), "'"))
		}
	}
	return b.String()
}

// stamp formats a time for a table.
func stamp(t *time.Time) string {
	if t == nil {
		return ""
	}
	return t.UTC().Format(time.RFC3339)
}

// utc converts a time to UTC for JSON.
func utc(t *time.Time) *time.Time {
	if t == nil {
		return nil
	}
	u := t.UTC()
	return &u
}

// note prints a hint to stderr. It prints nothing with --json, whose reader is a script.
func (c *call) note(format string, args ...any) {
	if !c.json {
		_, _ = fmt.Fprintf(c.stderr, format+"\n", args...)
	}
}

// maxQuiet is the longest time between two progress messages.
const maxQuiet = 10 * time.Second

// watch prints progress to stderr after one second, and then at growing intervals up to maxQuiet.
// The returned function stops it and waits for a message that is being written.
func (c *call) watch(doing func() string) (end func()) {
	began, done := time.Now(), make(chan struct{})
	var talk sync.WaitGroup
	talk.Go(func() {
		for wait := time.Second; ; wait = min(2*wait, maxQuiet) {
			select {
			case <-done:
				return
			case <-time.After(wait):
				_, _ = fmt.Fprintf(
					c.stderr, "outbox %s: %s, %v\n", c.name, doing(),
					time.Since(began).Round(time.Second),
				)
			}
		}
	})
	return func() {
		close(done)
		talk.Wait()
	}
}

// count is like watch for work on many messages, whose number so far the first function receives.
func (c *call) count(doing string) (progress func(done int64), end func()) {
	var n atomic.Int64
	return n.Store, c.watch(func() string { return fmt.Sprintf("%s, %d so far", doing, n.Load()) })
}

// tally is the result of a command that changes records.
type tally struct {
	done     string // the change, also its name in JSON: "purged"
	of       string // the singular of what was counted; empty: record
	count    int64
	dryRun   bool
	more     bool              // the count of a dry run has stopped at its limit
	left     *outbox.Remainder // selected messages that a deletion has left; nil: not counted
	copies   []int64           // those of them that are copies of the selected ones
	spared   []int64           // unfinished copies to other addresses, which are not among them
	mentions []int64           // other messages whose payload has the address of a deletion
	expired  int64             // selected messages that a redrive has left
	outlasts bool              // its rate makes messages due after the earliest expiry
	err      error             // why the command stopped early, or found nothing
}

// report prints a tally and returns its error. After a failure it prints what was done before.
// After a usage error it prints nothing, because nothing was done.
func (c *call) report(t tally) error {
	if exitCode(t.err) == exitUsage {
		return t.err
	}
	complete := t.err == nil || exitCode(t.err) == exitNothing
	v := map[string]any{t.done: t.count, "dry_run": t.dryRun, "complete": complete && !t.more}
	if t.left != nil {
		v["remaining"] = t.left
	}
	if t.outlasts {
		v["outlasts_expiry"] = true
	}
	if t.expired > 0 {
		v["expired"] = t.expired
	}
	if len(t.copies) > 0 {
		v["copies"] = t.copies
	}
	if len(t.spared) > 0 {
		v["spared"] = t.spared
	}
	if len(t.mentions) > 0 {
		v["mentions"] = t.mentions
	}
	if why := t.whyIncomplete(); why != "" {
		v["complete"] = false
		t.err = remainsError(why)
	}
	err := c.print(v, func(w io.Writer) { _, _ = fmt.Fprintln(w, t.sentence(complete)) })
	if err != nil {
		return err
	}
	return t.err
}

// whyIncomplete says what a deletion has left for a person to do, or returns "".
func (t tally) whyIncomplete() string {
	var reasons []string
	if t.left != nil && t.left.Total() > 0 {
		reasons = append(reasons, whyRemaining(*t.left, t.copies))
	}
	if len(t.spared) > 0 && t.left != nil {
		reasons = append(reasons, whySpared(t.spared))
	}
	if len(t.mentions) > 0 && !t.dryRun {
		reasons = append(reasons, whyMentioned(t.mentions))
	}
	return strings.Join(reasons, "; also, ")
}

func (t tally) sentence(complete bool) string {
	records := t.of
	if records == "" {
		records = "record"
	}
	if t.count != 1 {
		records += "s"
	}
	switch {
	case t.more && complete:
		return fmt.Sprintf(
			"at least %d %s would be %s; nothing was changed", t.count, records, t.done,
		)
	case t.dryRun && complete:
		return fmt.Sprintf("%d %s would be %s; nothing was changed", t.count, records, t.done)
	case t.dryRun:
		return fmt.Sprintf("%d %s counted before it stopped; nothing was changed", t.count, records)
	case complete, leftRecords(t.err):
		return fmt.Sprintf("%d %s %s", t.count, records, t.done)
	case errors.Is(t.err, errStopped):
		return fmt.Sprintf("%d %s %s before it stopped", t.count, records, t.done)
	default: // the database may have committed a chunk whose reply was lost
		return fmt.Sprintf("at least %d %s %s before it stopped", t.count, records, t.done)
	}
}
