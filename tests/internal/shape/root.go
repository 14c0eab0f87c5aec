package shape

import (
	"go/ast"
	"go/token"
	"go/types"
	"strings"
)

// maxRootFiles is the number of Go files that the root may have, tests included.
const maxRootFiles = 34

// checkRoot keeps the root small, and keeps the application's API independent of the operators'.
func checkRoot(files []file) []Problem {
	var all, sources []file
	for _, f := range files {
		if f.dir == "." {
			all = append(all, f)
			if !f.test {
				sources = append(sources, f)
			}
		}
	}
	problems := checkAdminUses(sources)
	if len(all) > maxRootFiles {
		problems = append(problems, all[0].problem(all[0].ast.Package,
			"the root has %d Go files, over the limit of %d: add to the file of the subject, or move it down",
			len(all), maxRootFiles))
	}
	return problems
}

// checkAdminUses finds where a file without the prefix admin_ uses a declaration of a file with it.
func checkAdminUses(sources []file) []Problem {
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
	admin := func(pos token.Pos) bool { return strings.HasPrefix(fset.Position(pos).Filename, "admin_") }
	var problems []Problem
	for name, object := range info.Uses {
		if admin(object.Pos()) && !admin(name.Pos()) {
			problems = append(problems, sources[0].problem(name.Pos(),
				"uses %s of %s, but only admin_ files may use the operators' API",
				name.Name, fset.Position(object.Pos()).Filename))
		}
	}
	return problems
}
