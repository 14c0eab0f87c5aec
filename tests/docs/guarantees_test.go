package docs

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// namedTest is a test as the documents name it: its folder and a dot, unless it is below tests,
// its name, and a part of the contract.
var namedTest = regexp.MustCompile("`(?:([a-z/]+)\\.)?((?:Test|Fuzz)\\w+)(?:/([a-z ]+))?`")

func TestGuaranteesNameTestsThatExist(t *testing.T) {
	known := testsBelow(t, "../..")
	contract, err := os.ReadFile("../../outboxtest/contract/contract.go")
	require.NoError(t, err)
	text, err := os.ReadFile("../README.md")
	require.NoError(t, err)
	matches := namedTest.FindAllStringSubmatch(string(text), -1)
	require.NotEmpty(t, matches)
	for _, match := range matches {
		requireTest(t, known, match)
		if part := match[3]; part != "" {
			require.Equal(t, "TestContract", match[2], match[0])
			entry := fmt.Sprintf("{%q, ", part)
			require.Contains(t, string(contract), entry, "%s: there is no such part", match[0])
		}
	}
}

// requireTest finds the test that a match of namedTest names.
func requireTest(t *testing.T, known map[string][]string, match []string) {
	t.Helper()
	switch folder, name := match[1], match[2]; folder {
	case "":
		require.Len(t, below("tests", known[name]), 1, "%s: the tests of this name", match[0])
	case "outbox":
		require.Contains(t, known[name], ".", "%s: there is no such test", match[0])
	default:
		require.Contains(t, known[name], folder, "%s: there is no such test", match[0])
	}
}

// below returns the folders below another.
func below(root string, folders []string) (found []string) {
	for _, folder := range folders {
		if strings.HasPrefix(folder, root+"/") {
			found = append(found, folder)
		}
	}
	return found
}

// testsBelow returns the functions in the test files of the repository: the folders of each name.
func testsBelow(t *testing.T, root string) map[string][]string {
	t.Helper()
	known := map[string][]string{}
	err := filepath.WalkDir(root, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() || !strings.HasSuffix(path, "_test.go") {
			return err
		}
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
		if err != nil {
			return err
		}
		folder, err := filepath.Rel(root, filepath.Dir(path))
		for _, decl := range file.Decls {
			if fn, ok := decl.(*ast.FuncDecl); ok && fn.Recv == nil {
				known[fn.Name.Name] = append(known[fn.Name.Name], filepath.ToSlash(folder))
			}
		}
		return err
	})
	require.NoError(t, err)
	return known
}
