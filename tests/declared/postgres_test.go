package declared

import (
	"testing"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
	"gorm.io/gorm/clause"
)

func TestATriggerMaySkipAnUpdate(t *testing.T) {
	db := rig.NewPostgres(t, gorm.Config{})
	require.NoError(t, db.AutoMigrate(&label{}, &memo{}))
	for _, table := range []string{"labels", "memos"} {
		rig.Exec(t, db, "CREATE TRIGGER skip BEFORE UPDATE ON "+table+
			" FOR EACH ROW EXECUTE FUNCTION suppress_redundant_updates_trigger()")
	}
	tx := rig.Begin(t, db) // in which a mark outlasts its statement
	expect := func(result *gorm.DB, want ...string) {
		t.Helper()
		require.NoError(t, result.Error)
		require.ElementsMatch(t, want, rig.TypesOf(rig.Records(t, tx)))
		rig.Exec(t, tx, "DELETE FROM outbox")
	}
	expect(tx.Save(&label{"a", 1}), "create labels a")
	expect(tx.Save(&label{"a", 1}))
	expect(tx.Delete(&label{"a", 1}), "delete labels a")
	expect(tx.Save(&label{"a", 1}), "create labels a")
	expect(tx.Save([]label{{"a", 1}, {"b", 1}}), "create labels b")
	on := clause.OnConflict{UpdateAll: true, Where: clause.Where{Exprs: []clause.Expression{gorm.Expr("true")}}}
	expect(tx.Clauses(on).Create([]label{{"a", 1}, {"c", 1}, {"b", 2}}), "create labels c", "update labels b")

	on.Columns = columns("name") // of a table without a primary key
	expect(tx.Create(&memo{"", "a"}), "create memos a")
	expect(tx.Clauses(on).Create([]memo{{"", "a"}, {"", "b"}}), "create memos b")

	rig.Exec(t, tx, `CREATE FUNCTION drop_row() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN RETURN NULL; END $$`)
	rig.Exec(t, tx, "CREATE TRIGGER move BEFORE INSERT ON labels FOR EACH ROW EXECUTE FUNCTION drop_row()")
	require.ErrorIs(t, tx.Save([]label{{"d", 1}}).Error, outbox.ErrInvalid, "the row may be elsewhere")
}

func TestATriggerMayChangeTheKeyInAnUpsert(t *testing.T) {
	db := rig.NewPostgres(t, gorm.Config{})
	require.NoError(t, db.AutoMigrate(&label{}))
	rig.Exec(t, db, "INSERT INTO labels VALUES ('a', 1)")
	rig.Exec(t, db, `CREATE FUNCTION shout() RETURNS trigger LANGUAGE plpgsql AS
		$$ BEGIN NEW.name = upper(NEW.name); RETURN NEW; END $$`)
	rig.Exec(t, db, "CREATE TRIGGER shout BEFORE UPDATE ON labels FOR EACH ROW EXECUTE FUNCTION shout()")
	require.NoError(t, db.Save([]label{{"a", 2}}).Error)
	require.Equal(t, []string{"update labels A"}, rig.TypesOf(rig.Records(t, db)))
}

// Tenants are migrated one after the other.
func TestTenantsOfASearchPathMayHaveDifferentColumns(t *testing.T) {
	db := rig.NewPostgres(t, gorm.Config{})
	for tenant, added := range map[string]string{"migrated": ", added text DEFAULT 'new'", "behind": ""} {
		rig.Exec(t, db, "CREATE SCHEMA "+tenant)
		rig.Exec(t, db, "CREATE TABLE "+tenant+".cards (id bigint PRIMARY KEY, content text, tags text"+added+")")
		rig.Exec(t, db, "INSERT INTO "+tenant+".cards (id) VALUES (1)")
	}
	for _, tenant := range []string{"migrated", "behind", "migrated"} {
		require.NoError(t, db.Transaction(func(tx *gorm.DB) error {
			rig.Exec(t, tx, "SET LOCAL search_path = "+tenant+", public")
			return tx.Model(&card{}).Where("id = 1").Update("content", "a").Error
		}))
	}
	require.Equal(t, []string{"update cards 1 -new-", "update cards 1 --", "update cards 1 -new-"},
		rig.TypesOf(rig.Records(t, db)))
}
