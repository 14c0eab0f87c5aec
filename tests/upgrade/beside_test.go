package upgrade

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
)

// TestWorkersOfTwoReleasesShareATable is what happens during a deploy: processes of this release
// have migrated the table, and those of the release before it still deliver.
func TestWorkersOfTwoReleasesShareATable(t *testing.T) {
	t.Parallel()
	for _, commit := range []string{"be76d6c", "4f0f208"} {
		t.Run(commit, func(t *testing.T) { shareATable(t, commit) })
	}
}

func shareATable(t *testing.T, commit string) {
	rig.Long(t, "a build of an earlier release")
	program := buildEarlier(t, commit)
	r := rig.New(t)
	journal := rig.NewJournal(t)
	earlier := exec.CommandContext(t.Context(), program, r.DSN, journal.Path())
	var complaints bytes.Buffer
	earlier.Stderr = &complaints
	input, err := earlier.StdinPipe()
	require.NoError(t, err)
	require.NoError(t, earlier.Start())
	stop := r.Start(r.Processor(r.Open(), outbox.ProcessorConfig{
		Transports: rig.Only(journal.Transport("today", providerKey).Send), BatchSize: 5,
	}))

	var receipts []outbox.Receipt
	keys := map[int64]string{}
	r.Await("both have delivered", func() bool {
		for i := range 20 {
			m := outbox.Message{
				Topic: rig.Orders, OrderingKey: []string{"", "order:1", "order:2", "order:3"}[i%4],
				IdempotencyKey: fmt.Sprint(len(receipts)),
			}
			receipt := rig.Enqueue(t, r.DB, m)[0]
			receipts = append(receipts, receipt)
			keys[receipt.ID] = m.OrderingKey
		}
		by := map[string]bool{}
		for _, e := range journal.Events(t) {
			by[e.Who] = true
		}
		return len(by) == 2
	})
	r.Await("all are sent", func() bool { return r.Count("status <> 'sent'") == 0 })
	stop()
	require.NoError(t, input.Close())
	require.NoError(t, earlier.Wait())
	require.Empty(t, complaints.String())
	journal.RequireOnceEach(t, receipts)
	for _, record := range r.Records() {
		require.Equal(t, record.MessageID, *record.ExternalID, "each worker has its own provider key")
	}
	last := map[string]int64{}
	for _, e := range journal.Events(t) {
		if key := keys[e.ID]; key != "" && e.Begin {
			require.Greater(t, e.ID, last[key], "the order of %s", key)
			last[key] = e.ID
		}
	}
}

func providerKey(_ context.Context, d outbox.Delivery) (string, error) { return d.ProviderKey, nil }

// buildEarlier builds testdata/worker with the outbox of an earlier commit and the other modules of
// today.
func buildEarlier(t *testing.T, commit string) (program string) {
	dir := t.TempDir()
	run := func(name string, args ...string) error {
		command := exec.CommandContext(t.Context(), name, args...)
		command.Env = append(os.Environ(), "GOWORK=off") // a workspace allows no -modfile
		said, err := command.CombinedOutput()
		if err != nil {
			return fmt.Errorf("%s %v: %w: %s", name, args, err, said)
		}
		return nil
	}
	git := []string{"-c", "safe.directory=*", "-C", "../.."}
	require.NoError(t, run("git", append(git, "cat-file", "-e", commit)...),
		"this test needs the repository's history: run git fetch --unshallow")
	archive := filepath.Join(dir, "outbox.tar")
	require.NoError(t, run("git", append(git, "archive", "--output", archive, commit)...))
	require.NoError(t, run("tar", "-xf", archive, "-C", dir))
	for from, to := range map[string]string{
		"../../go.mod": "go.mod", "../go.mod": "tests.mod", "../go.sum": "tests.sum",
	} {
		content, err := os.ReadFile(from)
		require.NoError(t, err)
		require.NoError(t, os.WriteFile(filepath.Join(dir, to), content, 0o600))
	}
	require.NoError(t, run("go", "mod", "edit",
		"-replace", "github.com/gorm-outbox/outbox="+dir, filepath.Join(dir, "tests.mod")))
	program = filepath.Join(dir, "worker")
	require.NoError(t, run("go", "build", "-modfile", filepath.Join(dir, "tests.mod"),
		"-ldflags", "-s -w", "-o", program, "./testdata/worker"))
	return program
}
