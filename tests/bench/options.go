package main

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"

	"github.com/gorm-outbox/outbox/tests/bench/internal/contender"
	"github.com/gorm-outbox/outbox/tests/bench/internal/report"
	"github.com/gorm-outbox/outbox/tests/bench/internal/workload"
)

// options holds the command line options.
type options struct {
	cases      []workload.Case
	contenders []contender.Definition
	sizes      workload.Sizes
	runs       int
	quick      bool // measure only what the summary needs
	dsn        string
	jsonFile   string
	page       string            // a Markdown file whose tables the results replace
	before     string            // an earlier build of this program
	given      map[string]string // the value of each flag, for the report
}

// quick holds the flags of -quick. Flags on the command line take precedence.
var quick = map[string]string{
	"n": "20000", "background": "300000", "runs": "5", "period": "800ms", "settle": "300ms",
	"limit": "10s",
}

func parseOptions(args []string, complain io.Writer) (options, error) {
	o := options{given: map[string]string{}}
	flags := flag.NewFlagSet("bench", flag.ContinueOnError)
	flags.SetOutput(complain)
	cases := flags.String(
		"workloads", "",
		"`cases` to measure, as prefixes of their names; default: all of "+strings.Join(caseNames(), " "),
	)
	names := flags.String(
		"contenders", "",
		"`names` to measure; default: all of "+strings.Join(contenderNames(), " "),
	)
	sizeFlags(flags, &o.sizes)
	flags.IntVar(&o.runs, "runs", 5, "`repetitions`; the median counts")
	flags.StringVar(
		&o.dsn, "dsn", "",
		"`URL` of a PostgreSQL server, postgres://user@host:port/database; default: a temporary one",
	)
	flags.StringVar(&o.jsonFile, "json", "", "`file` for all measurements")
	flags.StringVar(&o.page, "page", "", "Markdown `file` in which to replace the tables of -quick")
	flags.StringVar(&o.before, "before", "", "`program`: an earlier build of this one, to compare with")
	flags.BoolVar(
		&o.quick, "quick", false,
		"measure only the tables of RESULTS.md; other flags take precedence",
	)
	if err := flags.Parse(args); err != nil {
		return o, err
	}
	if o.quick {
		useQuick(flags)
	}
	var casesErr, namesErr error
	o.cases, casesErr = chooseCases(*cases)
	o.contenders, namesErr = chooseContenders(*names)
	err := errors.Join(casesErr, namesErr, o.check())
	if err != nil {
		fmt.Fprintln(complain, err)
	}
	flags.VisitAll(func(f *flag.Flag) {
		if !slices.Contains([]string{"dsn", "json", "page", "before"}, f.Name) { // places on this machine
			o.given[f.Name] = f.Value.String()
		}
	})
	return o, err
}

// sizeFlags defines the flags for the amounts and durations.
func sizeFlags(flags *flag.FlagSet, z *workload.Sizes) {
	flags.IntVar(&z.Messages, "n", 100_000, "`messages` in a drain and in a bulk enqueue")
	flags.IntVar(&z.Background, "background", 1_000_000, "other `rows` in the table for F")
	flags.IntVar(&z.Scheduled, "scheduled", 1_000_000, "the most scheduled `messages` in W")
	flags.DurationVar(
		&z.Period, "period", 5*time.Second,
		"`duration` of A and L8; L200, Q200, E and G take twice as long",
	)
	flags.DurationVar(
		&z.Settle, "settle", 2*time.Second,
		"`time` for workers to start before L, E and G are measured",
	)
	flags.DurationVar(
		&z.Limit, "limit", 20*time.Second,
		"`time` after which a drain is stopped; its rate until then counts",
	)
	flags.DurationVar(&z.Backlog, "backlog", 2*time.Minute, "`duration` of P at the ideal rate")
	flags.DurationVar(&z.Quiet, "quiet", 15*time.Second, "`duration` of Q5, Q-mysql and W")
}

// useQuick sets the flags of quick that are not on the command line.
func useQuick(flags *flag.FlagSet) {
	given := map[string]bool{}
	flags.Visit(func(f *flag.Flag) { given[f.Name] = true })
	for name, value := range quick {
		if !given[name] {
			_ = flags.Set(name, value) // a test checks that the values are valid
		}
	}
}

func (o options) check() error {
	if o.sizes.Messages < 20 || o.sizes.Background < 1 || o.sizes.Scheduled < 1 ||
		o.sizes.Period <= 0 || o.sizes.Limit <= 0 || o.sizes.Backlog <= 0 || o.sizes.Quiet <= 0 ||
		o.runs < 1 {
		return errors.New(
			"-n must be 20 or more, and -background, -scheduled, -period, -limit, -backlog, " +
				"-quiet and -runs positive",
		)
	}
	if _, err := exec.LookPath(o.before); o.before != "" && err != nil {
		return fmt.Errorf("-before: %w", err)
	}
	if o.page != "" { // now, and not after half an hour of measurements
		_, err := updatedPage(o.page, nil)
		return err
	}
	return nil
}

func caseNames() []string {
	var names []string
	for _, c := range workload.All() {
		names = append(names, c.Case)
	}
	return names
}

func contenderNames() []string {
	var names []string
	for _, d := range contender.All() {
		names = append(names, d.Name)
	}
	return names
}

func chooseCases(list string) ([]workload.Case, error) {
	chosen := map[string]bool{}
	for _, prefix := range strings.Split(list, ",") {
		found := false
		for _, name := range caseNames() {
			if strings.HasPrefix(name, prefix) {
				chosen[name], found = true, true
			}
		}
		if !found {
			return nil, fmt.Errorf(
				"-workloads: %q is not a prefix of any case: %s", prefix,
				strings.Join(caseNames(), " "),
			)
		}
	}
	return slices.DeleteFunc(workload.All(), func(c workload.Case) bool {
		return !chosen[c.Case]
	}), nil
}

func chooseContenders(list string) ([]contender.Definition, error) {
	if list == "" {
		return contender.All(), nil
	}
	var chosen []contender.Definition
	for _, name := range strings.Split(list, ",") {
		d, ok := contender.Find(name)
		if !ok {
			return nil, fmt.Errorf(
				"-contenders: %q is not one of %s", name, strings.Join(contenderNames(), " "),
			)
		}
		chosen = append(chosen, d)
	}
	return chosen, nil
}

func (o options) writeJSON(d report.Document) (err error) {
	if o.jsonFile == "" {
		return nil
	}
	f, err := os.Create(o.jsonFile)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	return d.Write(f)
}
