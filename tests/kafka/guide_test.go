//go:build kafka

package kafka_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/gorm-outbox/outbox/tests/internal/kafkatest"
	"github.com/gorm-outbox/outbox/tests/internal/server"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
)

// kafkaGuide returns the code blocks of docs/kafka.md that contain the text, with the address of a
// shared broker in place of the guide's.
func kafkaGuide(t *testing.T, text string) (blocks []string) {
	t.Helper()
	const address = "127.0.0.1:9092"
	broker := newClient(t).OptValue(kgo.SeedBrokers).([]string)[0]
	guide, err := os.ReadFile("../../docs/kafka.md")
	require.NoError(t, err)
	for _, match := range regexp.MustCompile("(?s)```\\w+\n(.*?)```").FindAllSubmatch(guide, -1) {
		if block := string(match[1]); strings.Contains(block, text) {
			require.Contains(t, block, address)
			blocks = append(blocks, strings.ReplaceAll(block, address, broker))
		}
	}
	require.NotEmpty(t, blocks, text)
	return blocks
}

// buildFromGuide builds the guide's program that contains the text, with some replacements.
func buildFromGuide(t *testing.T, text string, replacements map[string]string) (program string) {
	t.Helper()
	source := kafkaGuide(t, text)[0]
	for old, replacement := range replacements {
		require.Contains(t, source, old)
		source = strings.ReplaceAll(source, old, replacement)
	}
	program = filepath.Join(t.TempDir(), "program")
	require.NoError(t, os.WriteFile(program+".go", []byte(source), 0o600))
	build := exec.Command("go", "build", "-ldflags=-s -w", "-o", program, program+".go")
	output, err := build.CombinedOutput()
	require.NoError(t, err, "%s", output)
	return program
}

// guideSpan returns the inline code of a guide that begins with the given text.
func guideSpan(t *testing.T, page, start string) string {
	t.Helper()
	guide, err := os.ReadFile("../../docs/" + page)
	require.NoError(t, err)
	match := regexp.MustCompile("`(" + regexp.QuoteMeta(start) + ".*?)`").FindSubmatch(guide)
	require.NotNil(t, match, "%s does not mention %s", page, start)
	return string(match[1])
}

// runningProgram is a process with the file that receives its output.
type runningProgram struct {
	*server.Process
	log string
}

// startProgram starts a program in its own directory. It ends with the test.
func startProgram(t *testing.T, program string) runningProgram {
	t.Helper()
	cmd := exec.Command(program)
	cmd.Dir = t.TempDir()
	log := filepath.Join(cmd.Dir, "log")
	process, err := kafkatest.StartLogged(cmd, log)
	require.NoError(t, err)
	t.Cleanup(func() {
		process.End(syscall.SIGKILL)
		if output, _ := os.ReadFile(log); t.Failed() {
			t.Logf("the end of a program's output:\n%s", server.Tail(output, 10))
		}
	})
	return runningProgram{process, log}
}

// awaitOutput waits until the program has printed a text n times, and returns all of its output.
func (p runningProgram) awaitOutput(t *testing.T, text string, n int) (output string) {
	t.Helper()
	awaitSlowly(t, "the program prints "+text, func() bool {
		data, err := os.ReadFile(p.log)
		require.NoError(t, err)
		output = string(data)
		return strings.Count(output, text) >= n
	})
	return output
}

func TestTheFirstProducerOnEachTopicOfTheGuide(t *testing.T) {
	producer := buildFromGuide(t, "ProcessAll", nil)
	for _, command := range kafkaGuide(t, "kafka-topics.sh") {
		args := strings.Fields(strings.ReplaceAll(command, "\\\n", ""))[1:]
		_, err := kafkatest.Tool(t.Context(), "", "org.apache.kafka.tools.TopicCommand", args...)
		require.NoError(t, err)

		output, err := exec.CommandContext(t.Context(), producer).Output()
		require.NoError(t, err)
		require.Equal(t, "sent: 1\n", string(output))
		records := readTopic(t, "orders")
		require.Len(t, records, 1)
		require.Equal(t, "order:7", string(records[0].Key))
		require.JSONEq(t, `{"order": 7}`, string(records[0].Value))
		require.NoError(t, cluster(t).DeleteTopics("orders"))
	}
}
