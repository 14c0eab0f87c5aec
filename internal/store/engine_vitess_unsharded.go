package store

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/gorm-outbox/outbox/internal/dbconn"
	"gorm.io/gorm"
)

// isUnsharded reports whether a gate leads to a keyspace that is like any other MySQL: it has one
// shard, and the outbox takes no IDs from a sequence. If in doubt it reports false, because the
// statements for MySQL would let a transaction cross shards.
//
// target is the name of the database, such as "shop", "shop@primary" or "@primary". Without a
// keyspace, it leads to all of them.
func (s *Store) isUnsharded(gate *gorm.DB, target string) bool {
	keyspace, _, _ := strings.Cut(target, "@")
	shards, err := collectColumn[string](gate, "SHOW VITESS_SHARDS")
	shards = slices.DeleteFunc(shards, func(shard string) bool {
		return keyspace != "" && !strings.HasPrefix(shard, keyspace+"/")
	})
	if err != nil || len(shards) != 1 {
		return false
	}
	var text []byte
	var plan struct{ Variant, AutoIncrement string }
	if explainInsert.row(s, gate, none{}, &text) != nil || json.Unmarshal(text, &plan) != nil {
		return false
	}
	return plan.Variant == "Unsharded" && plan.AutoIncrement == ""
}

// explainInsert returns the gate's plan for an insert as JSON, without running it. No SHOW
// statement reveals a sequence, but this plan does, even before the table exists.
var explainInsert = define[none]("explainInsert", texts{
	mysql: `VEXPLAIN PLAN INSERT INTO {table} (id) VALUES (NULL)`,
})

// idObstacles describes a table in an unsharded keyspace that was created for a sharded one.
func (s *Store) idObstacles(db *gorm.DB) []string {
	if !s.unsharded {
		return nil
	}
	if has, err := s.hasAutoIncrement(db); has || err != nil { // the table may be missing
		return nil
	}
	return []string{s.missingIDs()}
}

// explainNullID adds the remedy to the error of an INSERT that failed because the table, in an
// unsharded Vitess keyspace, generates no IDs.
func (s *Store) explainNullID(err error) error {
	const columnCannotBeNull = 1048
	if !s.unsharded || dbconn.MySQLNumber(err) != columnCannotBeNull {
		return err
	}
	return fmt.Errorf("%s: %w", s.missingIDs(), err)
}

func (s *Store) missingIDs() string {
	return "the id has neither AUTO_INCREMENT nor a Vitess sequence, so Enqueue fails; run: " +
		"ALTER TABLE " + s.engine.quote(s.options.Table) +
		" MODIFY id bigint NOT NULL AUTO_INCREMENT"
}
