package main

import (
	"flag"
	"fmt"
	"io"
	"strings"
	"text/tabwriter"
)

const exitCodes = `Exit codes:
  0  success, including when there was nothing to do
  1  database error or interrupt; changes made so far are reported and remain
  2  invalid command line; nothing was done
  3  explain: a record does not exist; cancel, revise, pause, operations --stop: nothing
     was changed; release: the worker is alive
  4  cancel, redrive, redact, purge: selected messages or their copies remain, or others
     mention the recipient; stats --check: a topic needs attention; migrate --check: the
     schema is behind
`

// overview returns the output of "outbox help".
func overview() string {
	var b strings.Builder
	b.WriteString(
		"outbox manages the transactional outbox of an application " +
			"(github.com/gorm-outbox/outbox).\n\n",
	)
	b.WriteString("  outbox COMMAND [flags]\n  outbox COMMAND --help\n  outbox version\n\n")
	b.WriteString("Commands:\n")
	table := tabwriter.NewWriter(&b, 0, 0, 2, ' ', 0)
	for _, cmd := range commands() {
		_, _ = fmt.Fprintf(table, "  %s\t%s\n", cmd.name, cmd.does)
	}
	_ = table.Flush() // writes to a strings.Builder do not fail
	b.WriteString(`
Set the database with --dsn or the environment variable DATABASE_URL. The formats are
postgres://…, postgresql://…, "host=… dbname=…", sqlite:FILE, the name of a file that ends in
.db or .sqlite, and for MySQL and MariaDB mysql://… or the DSN that the application passes to
GORM, like "user:password@tcp(host)/database".

A password in --dsn is visible in the process list. Use DATABASE_URL or PGPASSWORD instead.

Only "migrate" changes the schema. Only "list --reveal" and "serve --reveal" show payloads,
headers and recipients. Times are in UTC. Results go to stdout, progress and errors to stderr.

` + exitCodes)
	return b.String()
}

// manual returns the output of "outbox COMMAND --help".
func (c *call) manual() string {
	var b strings.Builder
	fmt.Fprintf(&b, "outbox %s: %s\n\n", c.name, c.does)
	fmt.Fprintf(
		&b, "  outbox %s\n\n%s\n", strings.Join(strings.Fields(c.name+" "+c.takes+" [flags]"), " "),
		strings.Trim(c.body, "\n"),
	)
	c.flagTable(&b, "Flags:", false)
	c.flagTable(&b, "Flags of every command:", true)
	fmt.Fprintf(
		&b, "\nExample:\n\n  %s\n\n%s", strings.ReplaceAll(c.example, "\n", "\n  "), exitCodes,
	)
	return b.String()
}

// flagTable lists the flags of every command if common is true, and the command's own otherwise.
func (c *call) flagTable(w io.Writer, title string, common bool) {
	table := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	c.flags.VisitAll(func(f *flag.Flag) {
		if c.common[f.Name] != common {
			return
		}
		if title != "" {
			_, _ = fmt.Fprintf(w, "\n%s\n", title)
			title = ""
		}
		value, usage := flag.UnquoteUsage(f)
		_, _ = fmt.Fprintf(table, "  --%s\t%s\n", strings.TrimSpace(f.Name+" "+value), usage)
	})
	_ = table.Flush() // w is a strings.Builder
}
