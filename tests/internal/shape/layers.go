package shape

import (
	"go/ast"
	"go/token"
	"go/types"
	"path"
	"slices"
	"strings"
)

// checkRoot keeps the application's API independent of the operators' API.
func checkRoot(files []file) []Problem {
	return checkLayers(sourcesOf(files, "."), "admin_")
}

// checkStore keeps the path of a message independent of background work and the operators' API.
func checkStore(files []file) []Problem {
	return checkLayers(sourcesOf(files, "internal/store"), "maintenance_", "admin_")
}

// sourcesOf returns the files of a directory that are not tests.
func sourcesOf(files []file, dir string) (sources []file) {
	for _, f := range files {
		if f.dir == dir && !f.test {
			sources = append(sources, f)
		}
	}
	return sources
}

// checkLayers finds where a file of a package uses a declaration of a higher layer. A layer is a
// prefix of file names, lowest first. Files without one are below them all.
func checkLayers(sources []file, layers ...string) []Problem {
	if len(sources) == 0 {
		return nil
	}
	var trees []*ast.File
	for _, f := range sources {
		trees = append(trees, f.ast)
	}
	// Without an importer the check reports errors, but still resolves the package's own names.
	fset, info := sources[0].fset, &types.Info{Uses: map[*ast.Ident]types.Object{}}
	_, _ = (&types.Config{Error: func(error) {}}).Check(module, fset, trees, info)
	layer := func(pos token.Pos) int {
		name := path.Base(fset.Position(pos).Filename)
		return slices.IndexFunc(layers, func(prefix string) bool { return strings.HasPrefix(name, prefix) })
	}
	var problems []Problem
	for name, object := range info.Uses {
		if above := layer(object.Pos()); above > layer(name.Pos()) {
			problems = append(problems, sources[0].problem(name.Pos(),
				"uses %s of %s, but the %s files are above this one",
				name.Name, fset.Position(object.Pos()).Filename, layers[above]))
		}
	}
	return problems
}
