package declared

import (
	"context"
	"fmt"

	"gorm.io/gorm"
	"gorm.io/gorm/clause"
)

// This file combines the methods and clauses of GORM freely. TestEveryPartOfGORMIsGenerated requires
// that none is missing.

func pick[T any](d draw, all ...T) T { return all[d.IntN(len(all))] }

// raw returns a condition with an OR that GORM may not recognize.
func (d draw) raw() string {
	or := pick(d, " OR ", "\n\tOR ", "\tor\n", " OR\n")
	return fmt.Sprint("gadgets.count < ", d.IntN(4), or, "gadgets.count = ", d.IntN(4))
}

// options are the methods that can precede any write of gadgets.
var options = []func(d draw, tx *gorm.DB) *gorm.DB{
	func(d draw, tx *gorm.DB) *gorm.DB { return tx.Select("*") },
	func(d draw, tx *gorm.DB) *gorm.DB { return tx.Select("code", pick(d, "count", "id", "Parts")) },
	func(d draw, tx *gorm.DB) *gorm.DB { return tx.Omit(pick(d, "count", "id", "Parts", "Maker")) },
	func(d draw, tx *gorm.DB) *gorm.DB { return d.where(tx) },
	func(d draw, tx *gorm.DB) *gorm.DB { return tx.Where(d.raw()) },
	func(d draw, tx *gorm.DB) *gorm.DB { return tx.Unscoped() },
	func(d draw, tx *gorm.DB) *gorm.DB { return tx.Table("gadgets") },
	func(d draw, tx *gorm.DB) *gorm.DB { return tx.Scopes(pick(d, live, codeAndCount)) },
	func(d draw, tx *gorm.DB) *gorm.DB { return tx.WithContext(context.Background()).Debug() },
	func(d draw, tx *gorm.DB) *gorm.DB { return tx.Set("a", 1).InstanceSet("b", 2).Preload("Parts") },
	func(d draw, tx *gorm.DB) *gorm.DB { return tx.Distinct().Group("id").Having("id > 2").Offset(-1) },
	func(d draw, tx *gorm.DB) *gorm.DB { return tx.InnerJoins("Maker").Clauses(clause.Locking{}) },
	func(d draw, tx *gorm.DB) *gorm.DB { return tx.MapColumns(map[string]string{"count": "level"}) },
}

func live(tx *gorm.DB) *gorm.DB         { return tx.Where("live = ?", true) }
func codeAndCount(tx *gorm.DB) *gorm.DB { return tx.Select("id", "code", "count") }

// chain returns a handle with up to two options.
func (d draw) chain() *gorm.DB {
	tx := d.handle()
	for range d.IntN(3) {
		tx = pick(d, options...)(d, tx)
	}
	return tx
}

// modifier returns a clause that changes what an INSERT does about existing rows.
func (d draw) modifier() clause.Expression {
	switch {
	case d.one(2):
		return clause.OnConflict{DoNothing: true}
	case d.db.Name() == "mysql":
		return clause.Insert{Modifier: pick(d, "IGNORE", "LOW_PRIORITY")}
	case d.db.Name() == "sqlite":
		return clause.Insert{Modifier: pick(d, "OR IGNORE", "OR REPLACE", "OR ABORT")}
	}
	return clause.Insert{Table: clause.Table{Name: clause.CurrentTable}}
}

// withResult runs a statement with gorm.WithResult, and returns all that the result tells.
func withResult(passed any, run func(result clause.Expression) error) (*gorm.DB, any) {
	r := gorm.WithResult()
	err := run(r)
	seen := []any{passed, r.RowsAffected, r.Error != nil}
	if r.Result != nil {
		n, _ := r.Result.RowsAffected()
		_, idErr := r.Result.LastInsertId()
		seen = append(seen, n, idErr != nil)
	}
	return ended(err), seen
}

// generic returns a generic query for gadgets.
func (d draw) generic(result clause.Expression) gorm.ChainInterface[gadget] {
	return gorm.G[gadget](d.db, result).Where(d.raw()).Not("id = ?", d.IntN(7))
}

var combined = []kind{
	{"create with options", func(d draw) (*gorm.DB, any) { g := d.whole(); return d.chain().Create(&g), &g }},
	{"save with options", func(d draw) (*gorm.DB, any) {
		g := d.whole()
		id := g.ID
		result := d.chain().Save(&g)
		if id != 0 && g.ID != id { // GORM has saved the associations again, with the new key
			for _, table := range []string{"makers", "parts", "labels"} {
				d.named[table] = 2
			}
		}
		return result, &g
	}},
	{"save with selected columns and a condition", func(d draw) (*gorm.DB, any) {
		g := d.gadget()
		return d.where(pick(d, options[:3]...)(d, d.db)).Save(&g), &g
	}},
	{"update with options", func(d draw) (*gorm.DB, any) {
		g := d.gadget()
		return d.chain().Model(&g).Updates(gadget{Count: d.IntN(5), Title: "new"}), &g
	}},
	{"update columns with options " + silent, func(d draw) (*gorm.DB, any) {
		g := d.gadget()
		return d.chain().Model(&g).UpdateColumns(gadget{Count: 5}), &g
	}},
	{"delete with options", func(d draw) (*gorm.DB, any) { g := d.gadget(); return d.chain().Delete(&g), &g }},
	{"update to values with the key " + ofRows, func(d draw) (*gorm.DB, any) {
		id, g := 1+d.Int64N(7), gadget{}
		to := pick[any](d, gadget{ID: id, Count: 9}, map[string]any{"id": id, "count": 9})
		return d.db.Model(&g).Where("id = ?", pick(d, id, id, 2)).Updates(to), &g
	}},
	{"update with a SET clause", func(d draw) (*gorm.DB, any) {
		g, set := d.gadget(), clause.Set{{Column: clause.Column{Name: "count"}, Value: 9}}
		return d.where(d.db.Model(&g)).Clauses(set).Updates(map[string]any{}), &g
	}},
	{"update of joined tables " + ofRows, func(d draw) (*gorm.DB, any) {
		tx := d.db.Model(&gadget{}).Unscoped().Where("gadgets.count < ?", d.IntN(4))
		if d.db.Name() == "mysql" {
			tx = tx.Table(pick(d, "gadgets JOIN parts ON parts.gadget_id = gadgets.id", "gadgets, parts"))
			tx = tx.Where("parts.id = gadgets.id AND parts.name <> ?", "p1")
		}
		return tx.Update(pick(d, "count", "count", "cuont"), 9), nil
	}},
	{"update and delete with modifiers", func(d draw) (*gorm.DB, any) {
		tx, s := d.db.Where("place < ?", d.IntN(7)), pick(d, seat{}, d.seat())
		if d.db.Name() == "mysql" {
			with := pick(d, "IGNORE", "LOW_PRIORITY")
			tx = tx.Clauses(clause.Update{Modifier: with}, clause.Delete{Modifier: with})
		}
		if d.one(2) {
			return tx.Delete(&s), &s
		}
		return tx.Model(&s).Update("guest", "new"), &s
	}},
	{"insert with a modifier " + ofRows, func(d draw) (*gorm.DB, any) {
		all := several(d, d.gadget)
		return withResult(&all, func(r clause.Expression) error {
			return gorm.G[gadget](d.db, r, d.modifier()).CreateInBatches(context.Background(), &all, 4)
		})
	}},
	{"upsert with a result", func(d draw) (*gorm.DB, any) {
		g := d.gadget()
		return withResult(&g, func(r clause.Expression) error {
			return gorm.G[gadget](d.db, r, d.conflict()).Create(context.Background(), &g)
		})
	}},
	{"upsert with a raw condition", func(d draw) (*gorm.DB, any) {
		g, on := d.gadget(), onCode()
		on.Where.Exprs = []clause.Expression{gorm.Expr(d.raw())}
		return d.db.Clauses(on).Create(&g), &g
	}},
	{"create from maps " + ofRows, func(d draw) (*gorm.DB, any) {
		all := several(d, func() map[string]any { return map[string]any{"code": d.gadget().Code} })
		return d.db.Model(&gadget{}).Clauses(d.modifier()).Create(pick[any](d, all[0], &all)), &all
	}},
	{"generic with assignments " + ofRows, func(d draw) (*gorm.DB, any) {
		set := clause.Assignment{Column: clause.Column{Name: "code"}, Value: d.gadget().Code}
		return withResult(nil, func(r clause.Expression) (err error) {
			switch ctx := context.Background(); d.IntN(3) {
			case 0:
				err = gorm.G[gadget](d.db, r).Set(set).Create(ctx)
			case 1:
				_, err = d.generic(r).Where("id = ?", d.IntN(7)).Set(set).Update(ctx)
			default:
				_, err = d.generic(r).Delete(ctx)
			}
			return err
		})
	}},
	{"generic with associations", func(d draw) (*gorm.DB, any) {
		change := clause.Association{
			Association: "Parts", Type: pick(d, clause.OpCreate, clause.OpUpdate, clause.OpDelete, clause.OpUnlink),
			Set: []clause.Assignment{{Column: clause.Column{Name: "name"}, Value: "new"}},
		}
		n, err := gorm.G[gadget](d.db).Where("id = ?", d.IntN(7)).Set(change).Update(context.Background())
		return ended(err), n
	}},
	{"associations with a generated part of the key", func(d draw) (*gorm.DB, any) {
		o := order{ID: 1 + d.Int64N(8), Lines: several(d, func() line { return line{Tenant: pick(d, "a", "b")} })}
		if d.one(2) {
			return d.db.Model(&order{}).Where("id = ?", o.ID).Save(&o), &o
		}
		return d.handle().Save(&o), &o
	}},
	{"transactions", func(d draw) (*gorm.DB, any) {
		all, s := several(d, d.seat), d.seat()
		db := d.db.Session(&gorm.Session{SkipDefaultTransaction: d.one(2), PrepareStmt: d.one(2)})
		write := func(tx *gorm.DB) error {
			tx = tx.Session(&gorm.Session{})
			return pick(d,
				func() *gorm.DB { return tx.Save(&s) }, func() *gorm.DB { return tx.Create(&all) },
				func() *gorm.DB { return tx.Where("place < ?", s.Place).Delete(&seat{}) },
			)().Error
		}
		switch d.IntN(4) {
		case 0:
			return ended(db.Transaction(write)), all
		case 1:
			return ended(db.Connection(write)), all
		case 2:
			tx := db.Begin()
			defer tx.Rollback()
			tx.SavePoint("before")
			if write(tx) != nil || d.one(2) {
				tx.RollbackTo("before")
			}
			return tx.Commit(), all
		}
		return ended(write(db)), all
	}},
}
