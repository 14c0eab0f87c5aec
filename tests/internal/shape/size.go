package shape

import (
	"bytes"
	"go/ast"
	"strings"
	"unicode/utf8"
)

// The limits in lines, comments included; tests get more room, because they are read one at a time.
const (
	maxFunc, maxFile         = 60, 400
	maxTestFunc, maxTestFile = 80, 800
)

// maxColumns is the longest line of production code, with tabs of four columns. Tests and the
// contract suite may have longer lines for tables of cases. Raw strings may have longer lines for
// SQL and struct tags.
const maxColumns = 100

func (f file) checkSizes() []Problem {
	funcLimit, fileLimit := maxFunc, maxFile
	if f.test {
		funcLimit, fileLimit = maxTestFunc, maxTestFile
	}
	var problems []Problem
	if lines := f.fset.File(f.ast.FileStart).LineCount(); lines > fileLimit {
		problems = append(
			problems,
			f.problem(
				f.ast.Package, "the file has %d lines, over the limit of %d: split it by topic", lines, fileLimit,
			),
		)
	}
	for _, decl := range f.ast.Decls {
		fn, ok := decl.(*ast.FuncDecl)
		if !ok {
			continue
		}
		lines := f.fset.Position(fn.End()).Line - f.fset.Position(fn.Pos()).Line + 1
		if lines > funcLimit {
			problems = append(
				problems, f.problem(fn.Pos(), "%s has %d lines, over the limit of %d", fn.Name.Name, lines, funcLimit),
			)
		}
	}
	return problems
}

// checkColumns finds lines that are too long.
func (f file) checkColumns() []Problem {
	if strings.HasPrefix(f.dir, "outboxtest/contract") {
		return nil
	}
	var problems []Problem
	start, raw := f.fset.File(f.ast.FileStart), f.rawLines()
	for i, line := range bytes.Split(f.src, []byte("\n")) {
		columns := utf8.RuneCount(line) + 3*bytes.Count(line, []byte("\t"))
		if columns > maxColumns && !raw[i+1] {
			problems = append(problems, f.problem(
				start.LineStart(i+1), "the line has %d columns, over the limit of %d", columns, maxColumns,
			))
		}
	}
	return problems
}

// rawLines returns the lines that contain a raw string or a part of one.
func (f file) rawLines() map[int]bool {
	lines := map[int]bool{}
	ast.Inspect(f.ast, func(n ast.Node) bool {
		if text, ok := n.(*ast.BasicLit); ok && text.Value[0] == '`' {
			for i := f.fset.Position(text.Pos()).Line; i <= f.fset.Position(text.End()).Line; i++ {
				lines[i] = true
			}
		}
		return true
	})
	return lines
}
