package docs

import (
	"go/ast"
	"go/doc"
	"go/parser"
	"go/token"
	"io/fs"
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// blocks returns the code blocks of a document that are in a language.
func blocks(t *testing.T, document, language string) (found []string) {
	pattern := regexp.MustCompile("(?s)```" + language + "\n(.*?)```")
	for _, match := range pattern.FindAllStringSubmatch(read(t, document), -1) {
		found = append(found, match[1])
	}
	return found
}

// guides returns the paths of the README and all other pages for users.
func guides(t *testing.T) []string {
	pages, err := filepath.Glob("../../docs/*.md")
	require.NoError(t, err)
	require.NotEmpty(t, pages)
	return append(pages, "../../README.md", "../../transports/email/README.md")
}

// TestEveryGoSnippetIsRun requires each snippet to appear verbatim in code that a test runs.
func TestEveryGoSnippetIsRun(t *testing.T) {
	var code []string
	for dir, sources := range goSources(t) {
		code = append(code, executed(t, sources, isRunAsProgram(t, dir))...)
	}
	for _, guide := range guides(t) {
		for _, snippet := range blocks(t, guide, "go") {
			assert.True(t, contains(code, snippet), "no test runs this snippet of %s:\n%s", guide, snippet)
		}
	}
}

func TestWhatCountsAsRun(t *testing.T) {
	sources := map[string]string{
		"shop.go": `package main
			func main() { fromMain() }
			func fromMain() {}
			func TestOutsideATestFile() {}`,
		"shop_test.go": `package main
			func TestShop() { direct(Hook{}) }
			func direct(any) { indirect() }
			func indirect() {}
			func unused() {}
			type Hook struct{}
			func (Hook) AfterCreate() {}
			func (*Unused) AfterCreate() {}
			func ExampleChecked() { // Output:
			}
			func ExampleCompiled() { compiled() }
			func compiled() {}`,
		"tagged_test.go": "//go:build citus\n\npackage main\nfunc TestTagged() {}",
	}
	code := executed(t, sources, false)
	for snippet, run := range map[string]bool{
		"func indirect() {}":                   true,
		"func (Hook) AfterCreate() {}":         true,
		"func ExampleChecked() { // Output:":   true,
		"func indirect() {}\nfunc unused() {}": false,
		"func (*Unused) AfterCreate() {}":      false,
		"func compiled() {}":                   false,
		"func fromMain() {}":                   false,
		"func TestOutsideATestFile() {}":       false,
		"func TestTagged() {}":                 false,
	} {
		assert.Equal(t, run, contains(code, snippet), snippet)
	}
	assert.True(t, contains(executed(t, sources, true), "func fromMain() {}"))
}

// goSources returns the Go files that make test-all covers, by directory and name.
func goSources(t *testing.T) map[string]map[string]string {
	sources := map[string]map[string]string{}
	err := filepath.WalkDir("../..", func(path string, entry fs.DirEntry, err error) error {
		switch dir := filepath.Dir(path); {
		case err != nil:
			return err
		case entry.IsDir() && slices.Contains([]string{".git", "testdata", "bench", "vitess"}, entry.Name()):
			return fs.SkipDir
		case filepath.Ext(path) == ".go":
			if sources[dir] == nil {
				sources[dir] = map[string]string{}
			}
			sources[dir][entry.Name()] = read(t, path)
		}
		return nil
	})
	require.NoError(t, err)
	return sources
}

// isRunAsProgram reports whether tests/examples builds the program in dir.
func isRunAsProgram(t *testing.T, dir string) bool {
	name, ok := strings.CutPrefix(filepath.ToSlash(dir), "../../example/")
	if !ok {
		return false
	}
	tests, err := filepath.Glob("../examples/*_test.go")
	require.NoError(t, err)
	build := regexp.MustCompile(`(\.build\("[^"]+", |buildExample\(|\.buildCopy\()"` + regexp.QuoteMeta(name) + `"`)
	return slices.ContainsFunc(tests, func(test string) bool { return build.MatchString(read(t, test)) })
}

// executed returns the sources of one directory, with a placeholder for each function that is not
// run. Tests are run, and so are examples with an Output comment and the main function of a program.
// From there, a declaration is run if its name is mentioned, and a method if its type is.
func executed(t *testing.T, sources map[string]string, program bool) (code []string) {
	fset := token.NewFileSet()
	files := map[string]*ast.File{}
	declarations := map[string][]ast.Node{}
	run := map[string]bool{"main": program}
	for name, source := range sources {
		if strings.HasPrefix(source, "//go:build ") {
			continue
		}
		file, err := parser.ParseFile(fset, name, source, parser.ParseComments|parser.SkipObjectResolution)
		require.NoError(t, err)
		files[name] = file
		addDeclarations(declarations, file)
		if strings.HasSuffix(name, "_test.go") {
			addTests(run, file)
		}
	}
	followMentions(run, declarations)

	for name, file := range files {
		source := sources[name]
		for _, decl := range slices.Backward(file.Decls) {
			if fn, ok := decl.(*ast.FuncDecl); ok && !run[owner(fn)] {
				source = source[:fset.Position(fn.Pos()).Offset] + "not run" + source[fset.Position(fn.End()).Offset:]
			}
		}
		code = append(code, dense(source))
	}
	return code
}

// owner returns the name of a function, or of a method's type.
func owner(fn *ast.FuncDecl) string {
	if fn.Recv != nil {
		for node := range ast.Preorder(fn.Recv.List[0].Type) {
			if name, ok := node.(*ast.Ident); ok {
				return name.Name
			}
		}
	}
	return fn.Name.Name
}

func addDeclarations(declarations map[string][]ast.Node, file *ast.File) {
	for _, decl := range file.Decls {
		switch decl := decl.(type) {
		case *ast.FuncDecl:
			declarations[owner(decl)] = append(declarations[owner(decl)], decl)
		case *ast.GenDecl:
			for _, spec := range decl.Specs {
				if value, ok := spec.(*ast.ValueSpec); ok && value.Names[0].Name != "_" {
					declarations[value.Names[0].Name] = append(declarations[value.Names[0].Name], value)
				}
			}
		}
	}
}

func addTests(run map[string]bool, file *ast.File) {
	for _, decl := range file.Decls {
		if fn, ok := decl.(*ast.FuncDecl); ok && strings.HasPrefix(fn.Name.Name, "Test") {
			run[fn.Name.Name] = true
		}
	}
	for _, example := range doc.Examples(file) {
		run["Example"+example.Name] = example.Output != "" || example.EmptyOutput
	}
}

// followMentions adds to run every name that its declarations mention, directly or indirectly.
func followMentions(run map[string]bool, declarations map[string][]ast.Node) {
	maps.DeleteFunc(run, func(_ string, isRun bool) bool { return !isRun })
	for todo := slices.Collect(maps.Keys(run)); len(todo) > 0; todo = todo[1:] {
		for _, decl := range declarations[todo[0]] {
			for node := range ast.Preorder(decl) {
				if name, ok := node.(*ast.Ident); ok && !run[name.Name] {
					run[name.Name] = true
					todo = append(todo, name.Name)
				}
			}
		}
	}
}

func contains(code []string, snippet string) bool {
	snippet = dense(snippet)
	return slices.ContainsFunc(code, func(source string) bool { return strings.Contains(source, snippet) })
}

// dense leaves out indentation and blank lines.
func dense(text string) string {
	var lines strings.Builder
	for line := range strings.Lines(text) {
		if line = strings.TrimSpace(line); line != "" {
			lines.WriteString(line + "\n")
		}
	}
	return lines.String()
}
