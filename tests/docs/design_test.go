package docs

import (
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// scripts/newest.sh takes the names of its tests from the design, and would not miss one that has
// been renamed or moved.
func TestTheDesignListsEachCallbackAndTestsThatRunWeekly(t *testing.T) {
	_, section, _ := strings.Cut(read(t, "../../DESIGN.md"), "\n## Inside GORM and Go\n")
	section, _, _ = strings.Cut(section, "\n## ")
	known, script := testsBelow(t, "../.."), strings.Fields(read(t, "../../scripts/newest.sh"))
	guards := namedTest.FindAllStringSubmatch(section, -1)
	require.NotEmpty(t, guards)
	for _, guard := range guards {
		requireTest(t, known, guard)
		folder := below("tests", known[guard[2]])[0]
		require.Contains(t, script, "."+strings.TrimPrefix(folder, "tests"), guard[0])
	}

	_, code, _ := strings.Cut(read(t, "../../declared.go"), "\nfunc registerCallbacks(")
	code, _, _ = strings.Cut(code, "\n}\n")
	added := regexp.MustCompile(`outbox:\w+`).FindAllString(code, -1)
	require.NotEmpty(t, added)
	for _, callback := range added {
		require.Contains(t, section, "`"+callback+"`")
	}
}
