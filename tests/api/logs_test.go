package api

import (
	"os"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"
)

var (
	quotedMessage = regexp.MustCompile("`(outbox: [^`]+)`")
	loggedMessage = regexp.MustCompile(`"(outbox: [^"]*[^" ]) ?"`) // a prefix ends with a space
)

// logMessages returns the messages on which the consumers' guide tells users to alert, once for each
// package that logs them. The tests of those packages check when they appear.
func logMessages(t *testing.T) (all []string) {
	loggers := map[string][]string{}
	for _, dir := range []string{"internal/receiver", "amqp", "cloud/amazon", "kafka", "nats"} {
		for _, file := range sources(t, "transports/"+dir) {
			for _, message := range matches(t, file, loggedMessage) {
				loggers[message] = append(loggers[message], "transports/"+dir)
			}
		}
	}
	for _, message := range matches(t, filepath.Join(root, "docs/consumer-failures.md"), quotedMessage) {
		require.NotEmpty(t, loggers[message], "nothing logs %q", message)
		for _, dir := range loggers[message] {
			all = append(all, dir+": log message "+message)
		}
	}
	require.NotEmpty(t, all)
	return all
}

// matches returns the first group of each match in a file.
func matches(t *testing.T, file string, pattern *regexp.Regexp) (all []string) {
	content, err := os.ReadFile(file)
	require.NoError(t, err)
	for _, match := range pattern.FindAllSubmatch(content, -1) {
		all = append(all, string(match[1]))
	}
	return all
}
