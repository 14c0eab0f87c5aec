package cost

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const root = "../.."

// exempt are the functions and routes that need no entry, each with its reason.
var exempt = map[string]string{
	"Join":                        "runs no statement",
	"Record.AfterFind":            "runs no statement",
	"Processor.Totals":            "runs no statement",
	"Processor.Wake":              "runs no statement",
	"Fleet.Totals":                "runs no statement",
	"/assets/{name}":              "runs no statement",
	"VitessShards":                "reads no table",
	"pgwake.New":                  "reads no table",
	"pgwake.Listener.Listen":      "reads no table",
	"Processor.Start":             "calls Processor.Run",
	"Fleet.Run":                   "calls Processor.Run",
	"dashboard.Fleet.Run":         "calls dashboard.Handler.Run",
	"dashboard.Handler.ServeHTTP": "has an entry for each route",
	"dashboard.Fleet.ServeHTTP":   "asks a Handler for each database",
}

func TestEveryFunctionAndPageHasAnEntry(t *testing.T) {
	docs := databaseFunctions(t)
	for _, route := range routes(t) {
		docs[route] = ""
	}
	listed := map[string]bool{}
	for _, e := range slices.Concat(functions, pages) {
		name, _, _ := strings.Cut(e.name, ":")
		listed[name] = true
		assert.Contains(t, docs, name, "the entry %q is for nothing that exists", e.name)
		if e.cost.scan && name[0] != '/' {
			assert.Regexp(t, `\bscan`, docs[name], "the comment of %s must say what it scans", name)
		}
	}
	for name := range docs {
		assert.True(t, listed[name] != (exempt[name] != ""),
			"%s needs either an entry that declares its cost, or an exemption", name)
	}
	for name := range exempt {
		assert.Contains(t, docs, name, "the exemption is for nothing that exists")
	}
}

func TestNoPageOrTransactionScansTheHistory(t *testing.T) {
	for _, e := range slices.Concat(transactions, pages) {
		assert.False(t, e.cost.scan && e.cost.rows > scans(backlog+dead).rows, e.name)
	}
}

// routes returns the paths of the dashboard.
func routes(t *testing.T) (paths []string) {
	route := regexp.MustCompile(`"(/[^"]*)": +\{`)
	files, err := filepath.Glob(filepath.Join(root, "dashboard", "*.go"))
	require.NoError(t, err)
	for _, file := range slices.DeleteFunc(files, isTest) {
		code, err := os.ReadFile(file)
		require.NoError(t, err)
		for _, match := range route.FindAllSubmatch(code, -1) {
			paths = append(paths, string(match[1]))
		}
	}
	return paths
}

func isTest(file string) bool { return strings.HasSuffix(file, "_test.go") }

// databaseFunctions returns the comments of the exported functions that can reach a database: by a
// parameter, or as a method of a type that holds one. The methods of Plugin have the names of the
// functions that they are like.
func databaseFunctions(t *testing.T) map[string]string {
	docs := map[string]string{}
	for prefix, files := range publicPackages(t) {
		holders := typesWithDatabase(files)
		eachFunction(files, func(f *ast.FuncDecl) {
			name, receiver := f.Name.Name, ""
			if f.Recv != nil {
				receiver = typeName(f.Recv.List[0].Type)
			}
			if receiver != "" && !ast.IsExported(receiver) ||
				!namesDatabase(f.Type.Params) && !holders[receiver] {
				return
			}
			if receiver != "" && receiver != "Plugin" {
				name = receiver + "." + name
			}
			docs[prefix+name] += f.Doc.Text()
		})
	}
	return docs
}

// publicPackages parses the packages that applications import, by the prefix of their names.
func publicPackages(t *testing.T) map[string][]*ast.File {
	others := []string{"internal", "tests", "testdata", "outboxtest", "example", "cmd", ".git"}
	packages := map[string][]*ast.File{}
	require.NoError(t, filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && slices.Contains(others, d.Name()):
			return fs.SkipDir
		case filepath.Ext(path) != ".go" || isTest(path):
			return nil
		}
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.ParseComments)
		if err == nil {
			prefix := strings.TrimPrefix(file.Name.Name+".", "outbox.")
			packages[prefix] = append(packages[prefix], file)
		}
		return err
	}))
	return packages
}

// typesWithDatabase returns the types that a constructor makes of a database, and Fleet, which
// opens its own.
func typesWithDatabase(files []*ast.File) map[string]bool {
	types := map[string]bool{"Fleet": true}
	eachFunction(files, func(f *ast.FuncDecl) {
		if strings.HasPrefix(f.Name.Name, "New") && namesDatabase(f.Type.Params) {
			types[typeName(f.Type.Results.List[0].Type)] = true
		}
	})
	return types
}

// eachFunction calls visit for the functions and methods with exported names.
func eachFunction(files []*ast.File, visit func(*ast.FuncDecl)) {
	for _, file := range files {
		for _, declaration := range file.Decls {
			if f, ok := declaration.(*ast.FuncDecl); ok && f.Name.IsExported() {
				visit(f)
			}
		}
	}
}

// namesDatabase reports whether gorm.DB or sql.DB occurs in a node.
func namesDatabase(node ast.Node) (found bool) {
	ast.Inspect(node, func(n ast.Node) bool {
		selector, ok := n.(*ast.SelectorExpr)
		found = found || ok && selector.Sel.Name == "DB"
		return !found
	})
	return found
}

// typeName returns the name in an expression such as *T or T[P].
func typeName(e ast.Expr) (name string) {
	ast.Inspect(e, func(n ast.Node) bool {
		if ident, ok := n.(*ast.Ident); ok && name == "" {
			name = ident.Name
		}
		return name == ""
	})
	return name
}
