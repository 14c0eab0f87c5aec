// Command live checks our assumptions against the accounts that the OUTBOX_LIVE_* variables
// describe, and prints a line for each provider. make test-live runs it in the repository's root.
package main

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"slices"
	"strings"
	"syscall"

	"github.com/gorm-outbox/outbox/internal/livetest"
)

func main() {
	// An interrupt from the terminal also reaches the tests, which need time to clean up.
	signal.Notify(make(chan os.Signal, 1), os.Interrupt, syscall.SIGTERM)
	var names, tests, packages []string
	for _, p := range livetest.Providers {
		if p.Missing(os.Getenv) == nil {
			names, tests = append(names, p.Name), append(tests, p.Test)
			packages = append(packages, "./"+p.Package)
		}
	}
	var output []byte
	if tests != nil {
		fmt.Printf("Testing %s. This can take a few minutes.\n", strings.Join(names, ", "))
		output = goTest(tests, slices.Compact(packages))
	}
	if !report(os.Stdout, output, os.Getenv) {
		os.Exit(1)
	}
}

// goTest returns the events of the tests, followed by any complaints of the go command. None of
// that may be printed before it has been redacted.
func goTest(tests, packages []string) []byte {
	flags := []string{"test", "-json", "-vet=off", "-count=1", "-timeout=40m", "-run=^(" + strings.Join(tests, "|") + ")$"}
	var events, complaints bytes.Buffer
	command := exec.Command("go", slices.Concat(flags, packages, []string{"-live"})...)
	command.Stdout, command.Stderr = &events, &complaints
	if err := command.Run(); err != nil && events.Len() == 0 {
		fmt.Fprintln(&complaints, "go test:", err)
	}
	return append(events.Bytes(), complaints.Bytes()...)
}
