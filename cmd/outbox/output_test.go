package main

import (
	"bytes"
	"encoding/json"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/stretchr/testify/require"
)

func TestParseAge(t *testing.T) {
	const day = 24 * time.Hour
	for text, want := range map[string]time.Duration{
		"7d": 7 * day, "1d12h": 36 * time.Hour, "36h": 36 * time.Hour, "90m": 90 * time.Minute, "0d1s": time.Second,
		"106751d": 106751 * day,
	} {
		got, err := parseAge(text)
		require.NoError(t, err, text)
		require.Equal(t, want, got, text)
	}
	for _, text := range []string{
		"", "7", "d", "0d", "0s", "-7d", "-1h", "1d-1h", "7 d", "7days", "1.5d", "106752d", "106751d24h",
		"9223372036854775808d", "1h1d", "∞d",
	} {
		_, err := parseAge(text)
		require.Error(t, err, text)
	}
}

func TestClean(t *testing.T) {
	for text, want := range map[string]string{
		"plain, Ñandú 漢字": "plain, Ñandú 漢字",
		"a\x1b[31mb":      `a\x1b[31mb`,
		"tab\tline\n":     `tab\tline\n`,
		"\u009b2J":        `\u009b2J`,
		"\u202etxt.exe":   `\u202etxt.exe`,
		"it's":            "it's",
	} {
		require.Equal(t, want, clean(text))
	}
}

func TestJSONHasNoControlCharacters(t *testing.T) {
	const text = "Ñandú 👩\u200d💻 \\\u009b2J\x1b\x7f\n\u202etxt.exe\u2066\u061c"
	const want = `"Ñandú 👩` + "\u200d" + `💻 \\\u009b2J\u001b\u007f\n\u202etxt.exe\u2066\u061c"`
	payload, err := json.Marshal(text)
	require.NoError(t, err)
	var out bytes.Buffer
	c := &call{stdout: &out, json: true}
	require.NoError(t, c.print([]any{text, json.RawMessage(payload)}, nil))
	require.Equal(t, "[\n  "+want+",\n  "+want+"\n]\n", out.String())
	require.Equal(t, []string{text, text}, decode[[]string](t, out.String()))
}

// TestWatch checks that progress is printed after a second and then at growing intervals.
func TestWatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var stderr strings.Builder
		c := &call{command: command{name: "purge"}, stderr: &stderr}
		end := c.watch(func() string { return "deleting" })
		<-time.After(36 * time.Second)
		synctest.Wait()
		end()
		require.Equal(t, "outbox purge: deleting, 1s\noutbox purge: deleting, 3s\noutbox purge: deleting, 7s\n"+
			"outbox purge: deleting, 15s\noutbox purge: deleting, 25s\noutbox purge: deleting, 35s\n", stderr.String())
	})
	var stderr strings.Builder
	c := &call{stderr: &stderr}
	c.watch(func() string { return "" })()
	require.Empty(t, stderr.String(), "short work prints no progress")
}

func TestACountThatStopsIsMarked(t *testing.T) {
	var out bytes.Buffer
	statsTable(&out, []outbox.TopicStats{{Topic: "email", Due: 99_990, Processing: 10, Capped: true, Recent: 8, RecentSent: 7}}, nil)
	require.Contains(t, strings.Join(strings.Fields(out.String()), " "), "email 99990+ 0+ 10+ 0+ 8 7 0 0 0 0s")
}

func TestADryRunThatStopsSaysAtLeast(t *testing.T) {
	for asJSON, want := range map[bool]string{
		false: "at least 100 records would be purged; nothing was changed\n",
		true:  "{\n  \"complete\": false,\n  \"dry_run\": true,\n  \"purged\": 100\n}\n",
	} {
		var out bytes.Buffer
		c := &call{stdout: &out, json: asJSON}
		require.NoError(t, c.report(tally{done: "purged", count: 100, dryRun: true, more: true}))
		require.Equal(t, want, out.String())
	}
}
