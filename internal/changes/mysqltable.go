package changes

import (
	"regexp"
	"slices"
	"strings"

	"github.com/gorm-outbox/outbox/internal/dbconn"
	"gorm.io/gorm/clause"
)

// MySQL's errors for a role that lacks a right.
const databaseDenied, tableDenied, columnDenied = 1044, 1142, 1143

// definition is what a server of MySQL tells about the name of a table.
type definition struct {
	view    bool
	hidden  bool    // the role may not see the definition, so it may be that of a view
	indexes []index // the primary key is first
}

type index struct {
	name    string
	unique  bool
	columns []string // in lower case
}

// define returns the definition of a table. A query of information_schema would take the
// transaction's snapshot before the write has its locks.
func (s *statement) define(name string) (d definition, err error) {
	if known, ok := s.definitions.Load(name); ok {
		return known.(definition), nil
	}
	const noDatabase = 1049
	found, err := s.read("SHOW CREATE TABLE ?", clause.Table{Name: name})
	switch n := dbconn.MySQLNumber(err); {
	case n == noDatabase, n == dbconn.MySQLNoSuchTable: // a column or an index after a comma
	case n == databaseDenied, n == tableDenied:
		d.hidden, d.view = true, strings.Contains(err.Error(), "SHOW VIEW")
	case err != nil:
		return d, err
	case slices.Contains(found.columns, "View"):
		d.view = true
	case len(found.rows) > 0:
		d.indexes = indexesIn(text(found.rows[0][1]))
	}
	s.definitions.Store(name, d)
	return d, nil
}

var (
	// indexLine matches an index in a CREATE TABLE from which the quotes have been removed.
	indexLine    = regexp.MustCompile(`(?m)^  (PRIMARY |UNIQUE )?KEY (?:([\w$]+) )?\((\S+)\)(.*)`)
	prefixLength = regexp.MustCompile(`\(\d+\)`)
	disabled     = regexp.MustCompile(`\b(INVISIBLE|IGNORED)\b`)
)

// indexesIn returns the indexes of a CREATE TABLE that a hint can name. The session's settings
// decide how the server quotes names.
func indexesIn(create string) (all []index) {
	create = strings.NewReplacer("`", "", `"`, "", " DESC", "").Replace(create)
	for _, m := range indexLine.FindAllStringSubmatch(create, -1) {
		if disabled.MatchString(m[4]) {
			continue
		}
		columns := strings.Split(strings.ToLower(prefixLength.ReplaceAllString(m[3], "")), ",")
		found := index{name: m[2], unique: m[1] != "", columns: columns}
		if m[1] == "PRIMARY " {
			found.name = "PRIMARY"
			all = slices.Insert(all, 0, found)
		} else {
			all = append(all, found)
		}
	}
	return all
}

// finds reports whether the index leads to the row with a key, and to no others.
func (x index) finds(key []string) bool {
	if len(x.columns) < len(key) && !x.unique {
		return false
	}
	for _, column := range x.columns[:min(len(x.columns), len(key))] {
		if !slices.ContainsFunc(key, func(k string) bool { return strings.EqualFold(k, column) }) {
			return false
		}
	}
	return true
}

// plainTable matches a table with at most an alias, which an index hint can follow.
var plainTable = regexp.MustCompile(
	`(?i)^(` + ident + `(\.` + ident + `)?)( (AS )?` + ident + `)?$`)

// keyHint returns the hint that forces the index of the model's key, which need not be the table's
// primary key. It returns none if there is no such index, as in a view.
func (s *statement) keyHint() (string, error) {
	name := plainTable.FindStringSubmatch(s.build("?", s.own()).SQL.String())
	if name == nil {
		return "", nil
	}
	d, err := s.define(name[1])
	for _, x := range d.indexes {
		if x.finds(s.stmt.Schema.PrimaryFieldDBNames) {
			return " FORCE INDEX (`" + x.name + "`)", nil
		}
	}
	return "", err
}

// usesView reports whether one of the tables of a statement of MySQL may be a view.
func (s *statement) usesView() (bool, error) {
	for _, name := range tableName.FindAllStringSubmatch(s.tables(), -1) {
		if d, err := s.define(name[1]); err != nil || d.view || d.hidden {
			return err == nil, err
		}
	}
	return false, nil
}
