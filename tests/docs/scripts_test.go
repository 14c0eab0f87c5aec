package docs

import (
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// testName matches a test in a script, with any alternatives for the end of its name.
var testName = regexp.MustCompile(`\b(Test[A-Z]\w*)(?:\(([\w|]+)\)(\??))?`)

// testsNamedIn returns the names of the tests that a script selects.
func testsNamedIn(script string) (names []string) {
	for _, match := range testName.FindAllStringSubmatch(script, -1) {
		if match[3] == "?" {
			names = append(names, match[1])
		}
		for end := range strings.SplitSeq(match[2], "|") {
			names = append(names, match[1]+end)
		}
	}
	return names
}

// go test passes if its pattern matches nothing, so a renamed test would silently be left out.
func TestScriptsNameTestsThatExist(t *testing.T) {
	require.Equal(t, []string{"TestA", "TestBOne", "TestBTwo", "TestC", "TestCToo"},
		testsNamedIn(`-run '^TestA$/^postgres$|^(TestB(One|Two)|TestC(Too)?)$' Tested`))

	known := testsBelow(t, "../..")
	selector := regexp.MustCompile(`-(?:test\.)?(?:run|skip)[ =]['"]?\^?\(?(\w+)`)
	for _, pattern := range []string{"Makefile", ".ci/*", "scripts/*", ".github/workflows/*"} {
		files, err := filepath.Glob("../../" + pattern)
		require.NoError(t, err)
		require.NotEmpty(t, files, pattern)
		for _, file := range files {
			script := read(t, file)
			for _, name := range testsNamedIn(script) {
				assert.NotEmpty(t, known[name], "%s names %s, which does not exist", file, name)
			}
			for _, match := range selector.FindAllStringSubmatch(script, -1) {
				if match[1] != "Example" { // all examples, whatever their names
					assert.Regexp(t, testName, match[1], "%s must select tests by their whole names", file)
				}
			}
		}
	}
}

func TestATestWhoseSubtestsAreSkippedCountsAsSkipped(t *testing.T) {
	const first = "-- tests/contract/mysql\n--- PASS: TestA (0s)\n    --- SKIP: TestA/postgres (0s)\n"
	const passes = "--- PASS: TestB (0s)\n    --- PASS: TestB/mysql/fair (0s)\n"
	for log, want := range map[string]string{
		first + passes:                     "1 passed, 0 failed, 1 skipped",
		first + "-- tests/cost\n" + passes: "1 passed, 0 failed, 1 skipped; NO TEST PASSED: tests/contract/mysql",
		first + passes + "FAILED\n":        "1 passed, 0 failed, 1 skipped; FAILED: tests/contract/mysql",
	} {
		awk := exec.Command("awk", "-f", "../../scripts/count-tests.awk")
		awk.Stdin = strings.NewReader(log)
		got, err := awk.Output()
		require.Equal(t, want+"\n", string(got))
		require.Equal(t, strings.Contains(want, ";"), err != nil, want)
	}
}
