package changes

import (
	"reflect"
	"slices"

	"gorm.io/gorm"
	"gorm.io/gorm/schema"
)

// MySQL cannot return the keys that it generates. GORM computes auto-increment IDs from the first
// one, with a step that it only assumes, and leaves every other generated key empty.

// ErrEmptyKey refuses the messages of a row for which [LacksKey] is true.
const ErrEmptyKey = Refusal("the primary key comes from a default, which this server cannot " +
	"return, so OutboxMessages has seen it empty; set the key in Go, for example in BeforeCreate")

// LacksKey reports whether MySQL has given a new row a key from a default, such as uuid(), that its
// model does not have. If GORM takes one field of a composite key for the ID, only that one counts,
// because a partitioned table has to add a column such as its creation time to its key.
func LacksKey(db *gorm.DB, row Row) bool {
	if row.Op != Create || db.Name() != "mysql" {
		return false
	}
	key := db.Statement.Schema.PrimaryFields
	if id := db.Statement.Schema.PrioritizedPrimaryField; id != nil {
		key = []*schema.Field{id}
	}
	return slices.ContainsFunc(key, func(f *schema.Field) bool {
		if f.DefaultValue == "" || f.DefaultValueInterface != nil { // GORM sends a constant itself
			return false
		}
		_, empty := f.ValueOf(db.Statement.Context, reflect.ValueOf(row.Model))
		return empty
	})
}

// readStep reads the distance between the IDs that a plain INSERT has generated. A cluster changes
// it when a node joins, so it is read for every batch.
func (b *batch) readStep() error {
	auto := b.stmt.Schema.PrioritizedPrimaryField
	if len(b.models) == 1 || auto == nil || !auto.AutoIncrement || !slices.Contains(b.groups, -1) {
		return nil
	}
	if !b.KnowsStep(b.db) {
		b.step = auto.AutoIncrementIncrement
		return nil
	}
	const read = "SELECT @@auto_increment_increment"
	return b.direct().QueryRowContext(b.stmt.Context, read).Scan(&b.step)
}

// noteCorrected notes a model that has the nth generated ID, after it has replaced GORM's guess.
func (b *batch) noteCorrected(model reflect.Value, nth int) error {
	auto := b.stmt.Schema.PrioritizedPrimaryField
	b.add(model, Create)
	return auto.Set(b.stmt.Context, model, b.first+int64(nth)*b.step)
}
