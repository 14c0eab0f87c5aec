// Command outbox manages an application's transactional outbox. It creates the tables; counts,
// lists and explains messages; and redrives, revises, cancels and purges them. It also serves the
// dashboard. Run "outbox help" for the manual.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"runtime/debug"
	"strings"
	"syscall"

	"github.com/gorm-outbox/outbox"
)

// Exit codes. The text exitCodes documents them for users.
const (
	exitOK      = 0
	exitFailed  = 1
	exitUsage   = 2
	exitNothing = 3
	exitRemains = 4
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	context.AfterFunc(ctx, stop) // a second signal ends the process at once
	os.Exit(run(ctx, os.Args[1:], os.Stdout, os.Stderr, os.Getenv))
}

// run executes a command line and returns the exit code.
func run(
	ctx context.Context, args []string, stdout, stderr io.Writer, getenv func(string) string,
) int {
	if len(args) == 0 {
		_, _ = io.WriteString(stderr, overview())
		return exitUsage
	}
	switch args[0] {
	case "-h", "-help", "--help", "help":
		return help(args[1:], stdout, stderr)
	case "version", "-version", "--version":
		return printVersion(stdout)
	}
	cmd, ok := find(args[0])
	if !ok {
		return unknown(args[0], stderr)
	}
	c := newCall(cmd, stdout, stderr, getenv)
	act := cmd.setup(c)
	err := c.parse(args[1:])
	if errors.Is(err, flag.ErrHelp) {
		_, _ = io.WriteString(stdout, c.manual())
		return exitOK
	}
	if err == nil {
		err = c.onEach(ctx, act)
	}
	return c.finish(ctx, err)
}

func printVersion(stdout io.Writer) int {
	_, _ = fmt.Fprintln(stdout, "outbox "+version())
	return exitOK
}

// version returns the version of this module that go install has built, or the commit of a clone.
func version() string {
	if info, ok := debug.ReadBuildInfo(); ok && info.Main.Version != "" {
		return info.Main.Version
	}
	return "(unknown version)"
}

// help prints the overview, or the manual of the command in args.
func help(args []string, stdout, stderr io.Writer) int {
	if len(args) == 0 {
		_, _ = io.WriteString(stdout, overview())
		return exitOK
	}
	if args[0] == "version" {
		return printVersion(stdout)
	}
	cmd, ok := find(args[0])
	if !ok {
		return unknown(args[0], stderr)
	}
	c := newCall(cmd, stdout, stderr, nil)
	cmd.setup(c)
	_, _ = io.WriteString(stdout, c.manual())
	return exitOK
}

// unknown reports an unknown command. It quotes the name only if it looks like a command, because
// it may be a DSN with a password.
func unknown(name string, stderr io.Writer) int {
	switch {
	case strings.HasPrefix(name, "-"):
		name = "flags come after the command"
	case strings.Trim(name, "abcdefghijklmnopqrstuvwxyz") == "" && len(name) <= 20:
		name = fmt.Sprintf("there is no command %q", name)
	default:
		name = "the first argument is not a command"
	}
	_, _ = fmt.Fprintf(stderr, "outbox: %s; see \"outbox help\"\n", name)
	return exitUsage
}

// finish prints the error, if any, and returns the exit code.
func (c *call) finish(ctx context.Context, err error) int {
	if err == nil {
		return exitOK
	}
	code := exitCode(err)
	text := clean(lines.Replace(firstLines(strings.TrimPrefix(err.Error(), "outbox: "))))
	if code == exitFailed && ctx.Err() != nil {
		text = "interrupted"
	}
	_, _ = fmt.Fprintf(c.stderr, "outbox %s: %s\n", c.name, text)
	if code == exitUsage {
		_, _ = fmt.Fprintf(c.stderr, "see \"outbox %s --help\"\n", c.name)
	}
	return code
}

// firstLines shortens an error with a line for each of many records.
func firstLines(text string) string {
	const most = 10
	all := strings.Split(text, "\n")
	if len(all) <= most {
		return text
	}
	return fmt.Sprintf("%s\nand %d more", strings.Join(all[:most], "\n"), len(all)-most)
}

// lines joins the lines of an error into one.
var lines = strings.NewReplacer("\n\t", " ", "\n", "; ")

func exitCode(err error) int {
	switch {
	case errors.Is(err, outbox.ErrInvalid), errors.As(err, new(usageError)):
		return exitUsage
	case errors.As(err, new(uncheckedError)):
		return exitFailed
	case errors.As(err, new(nothingError)):
		return exitNothing
	case errors.As(err, new(remainsError)), leftRecords(err):
		return exitRemains
	default:
		return exitFailed
	}
}

// usageError is an error in the command line. The exit code is 2.
type usageError string

func (e usageError) Error() string { return string(e) }

// nothingError means that no record was found or changed. It has its own exit code, 3, for scripts.
type nothingError string

func (e nothingError) Error() string { return string(e) }

// remainsError means that the command worked, but something is left for a person to do. The exit
// code is 4.
type remainsError string

func (e remainsError) Error() string { return string(e) }

// leftRecords reports whether a bulk function has done all it could, and left records that were
// locked or in flight. Its count is exact.
func leftRecords(err error) bool {
	var left interface{ Remaining() int }
	return errors.As(err, &left)
}
