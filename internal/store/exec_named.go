package store

import (
	"strings"

	"gorm.io/gorm"
	"gorm.io/gorm/clause"
)

// raw is db.Raw, but faster for a statement with named parameters.
func raw(db *gorm.DB, statement string, args []any) *gorm.DB {
	if len(args) == 1 {
		if values, ok := args[0].(params); ok {
			return db.Raw("?", namedStatement{statement, values})
		}
	}
	return db.Raw(statement, args...)
}

// namedStatement builds the same SQL as clause.NamedExpr. That copies a statement byte by byte,
// which takes a tenth of the CPU time of a process that makes small claims.
type namedStatement struct {
	text   string
	values params
}

// Build implements clause.Expression.
func (s namedStatement) Build(b clause.Builder) {
	for rest := s.text; ; {
		before, after, found := strings.Cut(rest, "@")
		_, _ = b.WriteString(before) // a statement's builder does not fail
		if !found {
			return
		}
		end := strings.IndexAny(after, " ,)\"'`\r\n;")
		if end < 0 {
			end = len(after)
		}
		switch value, ok := s.values[after[:end]]; {
		case !ok:
			_, _ = b.WriteString("@" + after[:end])
		case strings.HasSuffix(before, "("): // a list must not get a second pair
			clause.Expr{SQL: "?", Vars: []any{value}, WithoutParentheses: true}.Build(b)
		default:
			b.AddVar(b, value)
		}
		rest = after[end:]
	}
}
