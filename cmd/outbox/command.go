package main

import (
	"context"
	"flag"
	"io"
	"strings"

	"github.com/gorm-outbox/outbox"
)

// command is a subcommand, such as "stats".
type command struct {
	name    string
	takes   string // the arguments that are not flags, for the manual
	does    string // the summary in the overview
	body    string // the description in the manual
	example string
	single  bool // it works on one database at most
	joint   bool // it runs once for all databases

	// setup defines the flags of the command. It returns the function to call after parsing.
	setup func(c *call) func(ctx context.Context) error
}

// commands returns all commands in the order of the overview.
func commands() []command {
	return []command{
		migrateCommand, sqlCommand, statsCommand, failuresCommand, listCommand, searchCommand,
		explainCommand, redriveCommand, sendAgainCommand, redactCommand, purgeCommand,
		cancelCommand, reviseCommand, releaseCommand, pauseCommand, resumeCommand, lanesCommand,
		rateCommand, workersCommand, operationsCommand, serveCommand,
	}
}

func find(name string) (command, bool) {
	for _, cmd := range commands() {
		if cmd.name == name {
			return cmd, true
		}
	}
	return command{}, false
}

// call is one invocation of a command.
type call struct {
	command
	stdout, stderr io.Writer
	getenv         func(string) string

	flags    *flag.FlagSet
	common   map[string]bool // flags of every command
	seen     map[string]bool // flags on the command line
	problems []string        // errors in the command line
	args     []string        // arguments that are not flags

	dsns    []string // of --dsn
	dsn     string   // of the current database; empty: DATABASE_URL
	plugin  outbox.Plugin
	json    bool
	changes *[]int64 // the ids of --id, if the command changes these records
	creates bool     // the command may create an SQLite file

	// selection, if set, returns the filter of a bulk change after the flags have been parsed.
	selection func() outbox.Filter
}

func newCall(cmd command, stdout, stderr io.Writer, getenv func(string) string) *call {
	c := &call{
		command: cmd, stdout: stdout, stderr: stderr, getenv: getenv,
		flags: flag.NewFlagSet(cmd.name, flag.ContinueOnError), seen: map[string]bool{},
		common: map[string]bool{},
		plugin: outbox.Plugin{SkipMigrate: true},
	}
	c.flags.SetOutput(io.Discard) // finish prints the errors
	c.flag(
		"dsn",
		"database `DSN`: postgres://…, \"host=… dbname=…\", mysql://… or sqlite:FILE;\n\t"+
			"default: DATABASE_URL; repeat it for several databases, such as shards",
		true, func(value string) error {
			c.dsns = append(c.dsns, value)
			return nil
		},
	)
	c.text(
		&c.plugin.Table, "table",
		"outbox `TABLE` or, on PostgreSQL and MySQL, SCHEMA.TABLE; default: outbox",
	)
	c.text(
		&c.plugin.Tenant.Name, "tenant-column",
		"`NAME` of the tenant column; default: tenant_id",
	)
	c.text(
		&c.plugin.Tenant.Type, "tenant-type",
		"`TYPE` of the tenant column: text, uuid or bigint; default: text",
	)
	c.flags.BoolVar(&c.json, "json", false, "print JSON")
	c.flags.VisitAll(func(f *flag.Flag) { c.common[f.Name] = true })
	return c
}

// parse parses the command line. Flags may come before and after other arguments.
func (c *call) parse(args []string) error {
	for {
		if err := c.flags.Parse(args); err == flag.ErrHelp {
			return err
		} else if err != nil {
			return flagError(err)
		}
		if args = c.flags.Args(); len(args) == 0 {
			break
		}
		c.args = append(c.args, args[0])
		args = args[1:]
	}
	if len(c.args) > 0 && c.takes == "" {
		// The argument may be a DSN with a password, so the error does not quote it.
		c.problem("this command takes only flags, and one argument is not a flag")
	}
	if len(c.problems) > 0 {
		return usageError(strings.Join(c.problems, "; "))
	}
	return nil
}

// flagError rewords an error of package flag. That quotes the argument, which may contain a DSN
// with a password, as when "--dsn URL" is passed as one argument.
func flagError(err error) error {
	if strings.Contains(err.Error(), "://") || strings.Contains(err.Error(), "@") {
		return usageError("a flag is malformed or unknown; pass a DSN as --dsn=DSN")
	}
	return usageError(strings.ReplaceAll(err.Error(), ": -", ": --"))
}

func (c *call) problem(text string) { c.problems = append(c.problems, text) }
