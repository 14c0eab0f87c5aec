package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"

	"github.com/gorm-outbox/outbox/internal/livetest"
)

const module = "github.com/gorm-outbox/outbox/"

// result is what go test has said about a package or a test.
type result struct {
	pkg, test string // test is empty for a package; both are for the compiler and the go command
	action    string // pass, fail or skip; empty if it has not finished
	output    []byte
}

// parse returns the results in the output of go test -json, in the order in which they began.
func parse(output []byte) (results []*result) {
	for line := range bytes.Lines(output) {
		var e struct{ Package, Test, Action, Output string }
		if json.Unmarshal(line, &e) != nil {
			e.Output = string(line)
		}
		i := slices.IndexFunc(results, func(r *result) bool { return r.pkg == e.Package && r.test == e.Test })
		if i < 0 {
			i, results = len(results), append(results, &result{pkg: e.Package, test: e.Test})
		}
		results[i].output = append(results[i].output, e.Output...)
		if e.Action == "pass" || e.Action == "fail" || e.Action == "skip" {
			results[i].action = e.Action
		}
	}
	return results
}

// report prints the output of whatever has failed, and then the summary. It reports whether an
// assumption has held and no provider has failed.
func report(w io.Writer, output []byte, getenv func(string) string) bool {
	results := parse(output)
	for _, r := range results {
		if r.action != "pass" && r.action != "skip" {
			fmt.Fprint(w, shorten(redact(string(r.output), getenv)))
		}
	}
	fmt.Fprintln(w)
	if getenv(livetest.Prefix+"URL") != "" {
		fmt.Fprintf(w, "This was a rehearsal: %sURL has replaced every provider.\n", livetest.Prefix)
	}
	var ran, failed bool
	for _, p := range livetest.Providers {
		verdict := "skipped: needs " + strings.Join(p.Missing(getenv), ", ")
		if p.Missing(getenv) == nil {
			verdict = judge(p, results)
		}
		fmt.Fprintf(w, "%-12s %s\n", p.Name, verdict)
		ran = ran || !strings.HasPrefix(verdict, "skipped")
		failed = failed || strings.HasPrefix(verdict, "failed")
	}
	if !ran {
		fmt.Fprintf(w, "Nothing ran. Try %sPOSTMARK_TOKEN=POSTMARK_API_TEST, or see tests/README.md.\n", livetest.Prefix)
	}
	return ran && !failed
}

var need = regexp.MustCompile(`: needs (.*)`)

// judge returns the verdict on a provider whose test was to run.
func judge(p livetest.Provider, results []*result) string {
	var passed, skipped int
	var broken, needs []string
	var own, pkg string // the actions of the provider's test and of its package
	var explained bool  // a test has failed, so its package has too
	for _, r := range results {
		assumption, ours := strings.CutPrefix(r.test, p.Test+"/")
		switch {
		case r.pkg != module+p.Package:
		case r.test == "":
			pkg = r.action
		case r.test == p.Test:
			own = r.action
		case !ours:
			explained = explained || r.action != "pass" && r.action != "skip"
		case r.action == "pass":
			passed++
		case r.action == "skip":
			skipped++
			if found := need.FindSubmatch(r.output); found != nil && !slices.Contains(needs, string(found[1])) {
				needs = append(needs, string(found[1]))
			}
		default:
			broken = append(broken, strings.ReplaceAll(assumption, "_", " "))
		}
	}
	switch {
	case broken != nil:
		return "failed: " + strings.Join(broken, "; ")
	case own != "pass", pkg != "pass" && !explained, passed+skipped == 0:
		return "failed: its test did not compile, run or finish"
	case passed == 0:
		return "skipped: needs " + strings.Join(needs, ", ")
	case skipped > 0:
		return fmt.Sprintf("partly skipped: %d of %d assumptions hold; the rest need %s",
			passed, passed+skipped, strings.Join(needs, ", "))
	default:
		return fmt.Sprintf("passed: all %d assumptions hold", passed)
	}
}

var longLine = regexp.MustCompile(`(.{600}).+`)

// shorten cuts long lines. It must follow redact, which would not recognize a part of a secret.
func shorten(text string) string { return longLine.ReplaceAllString(text, "$1…") }
