package store

import (
	"fmt"
	"strings"

	"gorm.io/gorm"
)

// If a transaction has written to one worker node, Citus commits there first, and then on the
// coordinator. It uses two phases only if the transaction has also written to another table that
// Citus manages, even if no row has changed. A plain table of the outbox therefore gets a trigger
// that deletes from an empty managed table on the coordinator. A transaction that writes only plain
// tables still reaches no worker node. All this is in the source of Citus, not in its manual.
//
// Letting Citus manage the outbox itself would restart its IDs, and cannot be undone.

// twoPhaseState is what a plain table has of the trigger and its parts.
type twoPhaseState struct {
	schema     string // quoted; empty if Citus manages the table itself
	exists     bool   // the table exists
	hasTrigger bool
	body       string // of the trigger's function; empty if there is none
	managed    bool   // Citus manages the empty table
	taken      bool   // an unrelated table has the name of the empty one
}

type twoPhaseParams struct {
	Schema, Table string // as in tableParams
	Name          string // of the trigger, its function and the empty table
}

// selectTwoPhase returns the fields of twoPhaseState, or no row if Citus manages the table. The
// schema of a missing table is the one in which it would be created.
var selectTwoPhase = define[twoPhaseParams]("selectTwoPhase", texts{
	postgres: postgresTable + `, home AS (
	SELECT coalesce((SELECT CAST(CAST(relnamespace AS regnamespace) AS text) FROM t), quote_ident(schemas[1])) AS name
	FROM path
)
SELECT home.name, t.oid IS NOT NULL,
	EXISTS (SELECT 1 FROM pg_trigger WHERE tgrelid = t.oid AND tgname = CAST(@name AS text)),
	coalesce((SELECT prosrc FROM pg_proc
		WHERE pronamespace = to_regnamespace(home.name) AND proname = CAST(@name AS text) AND pronargs = 0), ''),
	EXISTS (SELECT 1 FROM pg_dist_partition WHERE logicalrelid = e.oid),
	e.oid IS NOT NULL AND NOT EXISTS (SELECT 1 FROM pg_attribute WHERE attrelid = e.oid AND attname = 'two_phase_commit')
FROM home LEFT JOIN t ON true
LEFT JOIN pg_class AS e ON e.relnamespace = to_regnamespace(home.name) AND e.relname = CAST(@name AS text)
WHERE home.name IS NOT NULL AND coalesce(t.relkind IN ('r', 'p'), true)
	AND NOT EXISTS (SELECT 1 FROM pg_dist_partition WHERE logicalrelid = t.oid)`,
})

type schemaParams struct{ Schema string }

// selectManagesNew returns whether Citus will manage a new table in a schema, whose name is quoted.
var selectManagesNew = define[schemaParams]("selectManagesNew", texts{
	postgres: `
SELECT EXISTS (SELECT 1 FROM pg_dist_schema WHERE schemaid = to_regnamespace(@schema))
	OR current_setting('citus.use_citus_managed_tables', true) IS NOT DISTINCT FROM 'on'`,
})

// twoPhaseChanges returns the changes that add the trigger to the tables which are written in the
// application's transactions, unless Citus manages them.
func (s *Store) twoPhaseChanges(db *gorm.DB, l citusLayout, planned bool) ([]change, error) {
	var changes []change
	_, base := s.split()
	p := twoPhaseParams{Name: base + "_citus"}
	for _, table := range []string{s.options.Table, s.options.Table + "_processed"} {
		p.Schema, p.Table = split(table)
		var has twoPhaseState
		err := selectTwoPhase.row(s, db, p,
			&has.schema, &has.exists, &has.hasTrigger, &has.body, &has.managed, &has.taken)
		plain := has.schema != "" && (has.exists || planned)
		if err == nil && plain && !has.exists && l.knowsSchemas {
			var managed bool
			err = selectManagesNew.row(s, db, schemaParams{has.schema}, &managed)
			plain = !managed
		}
		switch {
		case err != nil:
			return nil, err
		case !plain:
			continue
		case has.taken:
			return nil, SettingError("on Citus the outbox needs the name " + p.Name +
				", which another table has; rename that table, or set Plugin.Table to another name")
		}
		if statements := s.addTwoPhase(table, s.engine.quote(p.Name), has); statements != nil {
			c := briefly(statements...)
			c.table = table
			changes = append(changes, c)
		}
	}
	return changes, nil
}

// addTwoPhase returns the statements that create what a table lacks of the trigger, whose name is
// quoted. Each may be repeated, because both tables share the function and the empty table.
func (s *Store) addTwoPhase(table, trigger string, has twoPhaseState) (statements []string) {
	name := has.schema + "." + trigger
	if !has.managed {
		// Without a primary key, a publication of all tables would make the DELETE fail.
		statements = append(statements,
			"CREATE TABLE IF NOT EXISTS "+name+" (two_phase_commit boolean PRIMARY KEY)",
			"SELECT citus_add_local_table_to_metadata("+escaped(name)+")")
	}
	// The function runs as its owner, so that no role needs a further privilege. Its body has the
	// name of the schema, which may have changed.
	if body := "BEGIN DELETE FROM " + name + "; RETURN NULL; END"; has.body != body {
		statements = append(statements,
			"CREATE OR REPLACE FUNCTION "+name+"() RETURNS trigger LANGUAGE plpgsql\n"+
				"  SECURITY DEFINER SET search_path = pg_catalog, pg_temp\n"+
				"  AS "+escaped(body))
	}
	if !has.hasTrigger {
		statements = append(statements, fmt.Sprintf(
			"CREATE TRIGGER %s BEFORE INSERT OR UPDATE OR DELETE ON %s\n"+
				"  FOR EACH STATEMENT EXECUTE FUNCTION %s()", trigger, s.engine.quote(table), name))
	}
	return statements
}

// escaped returns a string constant without semicolons, at which migration tools would split it.
func escaped(text string) string {
	return "E'" + strings.NewReplacer(`\`, `\\`, `'`, `''`, `;`, `\073`).Replace(text) + "'"
}
