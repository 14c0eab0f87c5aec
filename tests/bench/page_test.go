package main

import (
	"context"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/gorm-outbox/outbox/tests/bench/internal/report"
	"github.com/gorm-outbox/outbox/tests/bench/internal/workload"
	"github.com/stretchr/testify/require"
)

func TestARunWritesTheTablesOfTheResults(t *testing.T) {
	published, err := os.ReadFile("RESULTS.md")
	require.NoError(t, err)
	file := filepath.Join(t.TempDir(), "RESULTS.md")
	require.NoError(t, os.WriteFile(file, published, 0o600))
	read := func() string {
		page, err := os.ReadFile(file)
		require.NoError(t, err)
		return string(page)
	}
	o, err := parseOptions([]string{"-quick", "-page", file}, io.Discard)
	require.NoError(t, err)
	var samples report.Samples
	for _, r := range workload.Summary().Refs() {
		samples = append(samples, report.Sample{
			Case: r.Case, Contender: r.Contender, Values: map[string]float64{r.Key: 777_777},
		})
	}

	interrupted, cancel := context.WithCancel(t.Context())
	cancel()
	require.ErrorIs(t, o.writePage(interrupted, samples), context.Canceled)
	require.ErrorContains(t, o.writePage(t.Context(), samples[:5]), "not measured")
	require.Equal(t, string(published), read())

	require.NoError(t, o.writePage(t.Context(), samples))
	require.Contains(t, read(), "| PostgreSQL | 777,777 | 777,777 | 1.00 | 777,777 | 777,777 |")
	figures := regexp.MustCompile(` [-–\d.,/() ]+ \|`)
	require.Equal(t, figures.ReplaceAllString(string(published), "|"), figures.ReplaceAllString(read(), "|"),
		"the page has the program's rows and columns, and keeps its prose")
	require.Equal(t, len(workload.Summary()), strings.Count(read(), "<!-- bench: "))
}

func TestAPageWithoutMarkersIsRefusedBeforeTheRun(t *testing.T) {
	_, err := parseOptions([]string{"-quick", "-page", "README.md"}, io.Discard)
	require.ErrorContains(t, err, "-page: the page must have one table between")
}
