package api

import (
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// jsonFields returns the JSON names of the exported structs, which the command and the dashboard
// print. apidiff does not notice a changed tag.
func jsonFields(t *testing.T) (all []string) {
	for _, dir := range []string{".", "internal/health"} {
		before := len(all)
		for _, file := range sources(t, dir) {
			parsed, err := parser.ParseFile(token.NewFileSet(), file, nil, 0)
			require.NoError(t, err)
			ast.Inspect(parsed, func(n ast.Node) bool {
				if spec, ok := n.(*ast.TypeSpec); ok && spec.Name.IsExported() {
					for _, name := range jsonNames(spec.Type) {
						all = append(all, dir+": JSON field "+spec.Name.Name+"."+name)
					}
				}
				return true
			})
		}
		require.Greater(t, len(all), before, "no JSON field was found in %s", dir)
	}
	return all
}

func jsonNames(typ ast.Expr) (names []string) {
	s, ok := typ.(*ast.StructType)
	if !ok {
		return nil
	}
	for _, field := range s.Fields.List {
		if field.Tag == nil {
			continue
		}
		tag := reflect.StructTag(strings.Trim(field.Tag.Value, "`")).Get("json")
		if name, _, _ := strings.Cut(tag, ","); name != "" && name != "-" {
			names = append(names, name)
		}
	}
	return names
}

// sources returns the Go files of a directory of the repository, without its tests.
func sources(t *testing.T, dir string) (files []string) {
	all, err := filepath.Glob(filepath.Join(root, dir, "*.go"))
	require.NoError(t, err)
	for _, file := range all {
		if !strings.HasSuffix(file, "_test.go") {
			files = append(files, file)
		}
	}
	return files
}
