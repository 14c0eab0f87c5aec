package main

import (
	"encoding/json"
	"flag"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/gorm-outbox/outbox"
	"github.com/stretchr/testify/require"
)

var update = flag.Bool("update", false, "add what is new to the released command line")

// TestReleasedCommandLine checks that scripts written for a release still run. testdata/released.txt
// lists the flags of that release and the fields of its JSON. Before the next release, make record
// adds what is new.
func TestReleasedCommandLine(t *testing.T) {
	const released = "testdata/released.txt"
	today := append(flags(), fields(t)...)
	slices.Sort(today)
	today = slices.Compact(today)
	content, err := os.ReadFile(released)
	require.NoError(t, err)
	for line := range strings.Lines(string(content)) {
		line = strings.TrimSuffix(line, "\n")
		require.True(t, slices.Contains(today, line), "scripts need %q: add it back", line)
	}
	if *update {
		require.NoError(t, os.WriteFile(released, []byte(strings.Join(today, "\n")+"\n"), 0o644))
	}
}

func flags() (all []string) {
	for _, cmd := range commands() {
		c := newCall(cmd, nil, nil, nil)
		cmd.setup(c)
		c.flags.VisitAll(func(f *flag.Flag) { all = append(all, cmd.name+" --"+f.Name) })
	}
	return all
}

// fields returns the names in the JSON of each command that ends by itself.
func fields(t *testing.T) (all []string) {
	r := newRig(t, "sqlite:"+filepath.Join(t.TempDir(), "app.db"), outbox.Plugin{})
	ids := r.enqueue(mails(2)...)
	r.change(failed(), ids[0])
	for _, line := range []string{
		"migrate", "sql", "pause --topic email", "lanes", "stats", "failures", "list --reveal",
		"explain 1", "revise --id 2 --recipient ann@example.com", "cancel --id 2", "redrive --all",
		"resume --topic email", "release --owner none", "purge --older-than 1d",
		"purge --consumed --older-than 1d",
	} {
		args := append(strings.Fields(line), "--json")
		var printed any
		require.NoError(t, json.Unmarshal([]byte(r.ok(args...)), &printed), line)
		if list, ok := printed.([]any); ok {
			require.NotEmpty(t, list, line)
			printed = list[0]
		}
		for name := range maps.Keys(printed.(map[string]any)) {
			all = append(all, args[0]+" prints "+name)
		}
	}
	return all
}
