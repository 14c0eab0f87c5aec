package declared

import (
	"context"
	"errors"
	"time"

	"gorm.io/gorm"
	"gorm.io/gorm/clause"
)

var updates = map[string]statement{
	"update by key": func(db *gorm.DB) (*gorm.DB, any) {
		g := gadget{ID: 2}
		return db.Model(&g).Update("count", gorm.Expr("count + 1")), &g
	},
	"update from a struct": func(db *gorm.DB) (*gorm.DB, any) {
		g := gadget{ID: 2, Count: 3, Author: "not to be written"}
		return db.Updates(&g), &g
	},
	"update from a map": func(db *gorm.DB) (*gorm.DB, any) {
		g := gadget{ID: 2}
		return db.Model(&g).Updates(map[string]any{"Title": "t", "shade": shade(2), "Live": false}), &g
	},
	"update by a condition": func(db *gorm.DB) (*gorm.DB, any) {
		g := gadget{}
		return db.Model(&g).Where("live = ?", true).Update("live", false), &g
	},
	"update by conditions with or": func(db *gorm.DB) (*gorm.DB, any) {
		g := gadget{ID: 1}
		return db.Model(&g).Where("count = 1").Or("count = 2").Update("price", 5), &g
	},
	"update by a subquery": func(db *gorm.DB) (*gorm.DB, any) {
		with := db.Session(&gorm.Session{NewDB: true}).Model(&part{}).Select("gadget_id")
		return db.Model(&gadget{}).Where("id IN (?)", with).Updates(gadget{Size: size{High: 4}}), nil
	},
	"update several models": func(db *gorm.DB) (*gorm.DB, any) {
		all := []gadget{{ID: 1}, {ID: 3}, {ID: 99}}
		return db.Model(&all).Updates(gadget{Shade: 1, Tags: []string{"z"}}), all
	},
	"update with half a key": func(db *gorm.DB) (*gorm.DB, any) {
		s := seat{Row: 1}
		return db.Model(&s).Update("guest", "z"), &s
	},
	"update and return all": func(db *gorm.DB) (*gorm.DB, any) {
		var all []gadget
		r := db.Model(&all).Clauses(clause.Returning{}).Where("live").Update("count", gorm.Expr("count * 2"))
		return r, all
	},
	"update and return some": func(db *gorm.DB) (*gorm.DB, any) {
		all := make([]gadget, 1)
		returning := clause.Returning{Columns: columns("count", "code")}
		return db.Model(&all).Clauses(returning).Where("live").Update("count", 8), all
	},
	"update and return one": func(db *gorm.DB) (*gorm.DB, any) {
		var g gadget
		return db.Model(&g).Clauses(clause.Returning{}).Where("id = 2").Update("count", 8), &g
	},
	"update ordered and limited": func(db *gorm.DB) (*gorm.DB, any) {
		return db.Model(&gadget{}).Where("live").Order("code DESC").Limit(1).Update("count", 8), nil
	},
	"update with a join": func(db *gorm.DB) (*gorm.DB, any) {
		return db.Model(&gadget{}).Joins("Maker").Where("gadgets.live = ?", true).Update("count", 8), nil
	},
	"update from another table": func(db *gorm.DB) (*gorm.DB, any) {
		from := clause.From{Tables: []clause.Table{{Name: "parts"}}}
		where := "parts.gadget_id = gadgets.id AND parts.name = ?"
		return db.Clauses(from).Model(&gadget{}).Where(where, "q").Update("count", 8), nil
	},
	"update generic": func(db *gorm.DB) (*gorm.DB, any) {
		n, err := gorm.G[gadget](db).Where("live = ?", true).Update(context.Background(), "count", 5)
		return ended(err), n
	},
	"update some that have the value": func(db *gorm.DB) (*gorm.DB, any) {
		return db.Model(&seat{}).Where("place > 0").Update("guest", "y"), nil
	},
	"update generic with a result": func(db *gorm.DB) (*gorm.DB, any) {
		r := gorm.WithResult()
		where := gorm.G[gadget](db, r).Where("live = ?", true)
		n, err := where.Update(context.Background(), "count", 5)
		return ended(err), []any{n, r.RowsAffected, r.Result != nil}
	},
	"update to values with the key " + ofRows: func(db *gorm.DB) (*gorm.DB, any) {
		return db.Model(&gadget{}).Where("id = 2").Updates(gadget{ID: 2, Count: 9}), nil
	},
	"update the key": func(db *gorm.DB) (*gorm.DB, any) {
		return db.Model(&maker{}).Where("id = ?", 2).Update("id", 20), nil
	},
	"update the key of a model": func(db *gorm.DB) (*gorm.DB, any) {
		m := maker{ID: 2}
		return db.Model(&m).Update("id", 20), &m
	},
	"update to a key that exists": func(db *gorm.DB) (*gorm.DB, any) {
		return db.Model(&maker{}).Where("id = ?", 2).Update("id", 1), nil
	},
	"update nothing": func(db *gorm.DB) (*gorm.DB, any) {
		return db.Model(&gadget{}).Where("id = 99").Update("count", 1), nil
	},
	"update no columns": func(db *gorm.DB) (*gorm.DB, any) {
		return db.Model(&seat{Row: 1, Place: 1}).Updates(seat{}), nil
	},
	"update without a condition": func(db *gorm.DB) (*gorm.DB, any) {
		return db.Model(&gadget{}).Update("count", 1), nil
	},
	"update of a missing column": func(db *gorm.DB) (*gorm.DB, any) {
		return db.Model(&gadget{}).Where("live").Update("nothing", 1), nil
	},
	"update column " + silent: func(db *gorm.DB) (*gorm.DB, any) {
		return db.Model(&gadget{}).Where("live").UpdateColumn("count", 1), nil
	},
	"restore": func(db *gorm.DB) (*gorm.DB, any) {
		return db.Unscoped().Model(&gadget{}).Where("id = 4").Update("deleted_at", nil), nil
	},
}

var deletes = map[string]statement{
	"delete": func(db *gorm.DB) (*gorm.DB, any) {
		g := gadget{ID: 2}
		return db.Delete(&g), &g
	},
	"delete for good": func(db *gorm.DB) (*gorm.DB, any) {
		g := gadget{ID: 3}
		return db.Unscoped().Delete(&g), &g
	},
	"delete by key": func(db *gorm.DB) (*gorm.DB, any) { return db.Delete(&part{}, []int{1, 3}), nil },
	"delete several": func(db *gorm.DB) (*gorm.DB, any) {
		all := []seat{{0, 1, "in memory"}, {1, 2, ""}, {9, 9, ""}}
		return db.Delete(&all), all
	},
	"delete by a condition": func(db *gorm.DB) (*gorm.DB, any) {
		return db.Where("guest = ?", "y").Delete(&seat{}), nil
	},
	"delete softly by a condition": func(db *gorm.DB) (*gorm.DB, any) {
		var g gadget
		return db.Where("count = 2").Delete(&g), &g
	},
	"delete and return": func(db *gorm.DB) (*gorm.DB, any) {
		var all []part
		return db.Clauses(clause.Returning{}).Where("id < 3").Delete(&all), all
	},
	"delete and return a column": func(db *gorm.DB) (*gorm.DB, any) {
		var p part
		return db.Clauses(clause.Returning{Columns: columns("name")}).Where("id < 3").Delete(&p), &p
	},
	"delete ordered and limited": func(db *gorm.DB) (*gorm.DB, any) {
		return db.Where("id > 0").Order("id DESC").Limit(2).Delete(&part{}), nil
	},
	"delete generic": func(db *gorm.DB) (*gorm.DB, any) {
		n, err := gorm.G[gadget](db).Where("live = ?", true).Delete(context.Background())
		return ended(err), n
	},
	"delete with associations": func(db *gorm.DB) (*gorm.DB, any) {
		return db.Select("Parts", "Labels").Delete(&gadget{ID: 2}), nil
	},
	"delete without a condition": func(db *gorm.DB) (*gorm.DB, any) { return db.Delete(&gadget{}), nil },
	"delete all": func(db *gorm.DB) (*gorm.DB, any) {
		return db.Session(&gorm.Session{AllowGlobalUpdate: true}).Delete(&seat{}), nil
	},
}

// change changes the associations of a gadget.
func change(relation string, with func(*gorm.Association) error) statement {
	return func(db *gorm.DB) (*gorm.DB, any) {
		g := gadget{ID: 2, Code: "b"}
		return ended(with(db.Model(&g).Association(relation))), &g
	}
}

var associations = map[string]statement{
	"create with associations": func(db *gorm.DB) (*gorm.DB, any) {
		g := gadget{
			Code: "n", Maker: &maker{1, "Ada"}, Parts: []part{{Name: "y"}, {3, nil, "r"}, {Name: "z"}},
			Labels: []label{{"new", 0}, {"other", 0}},
		}
		return db.Create(&g), &g
	},
	"create several with associations": func(db *gorm.DB) (*gorm.DB, any) {
		all := []gadget{{Code: "n", Parts: []part{{Name: "y"}}}, {Code: "m", Parts: []part{{Name: "z"}}}}
		return db.Create(&all), all
	},
	"update with associations": func(db *gorm.DB) (*gorm.DB, any) {
		g := gadget{ID: 2, Count: 5, Parts: []part{{Name: "y"}}, Maker: &maker{9, "Flo"}}
		return db.Updates(&g), &g
	},
	"append parts": change("Parts", func(a *gorm.Association) error {
		return a.Append(&part{Name: "y"}, &part{ID: 3, Name: "r"})
	}),
	"append labels":         change("Labels", func(a *gorm.Association) error { return a.Append(&label{"other", 1}) }),
	"replace a maker":       change("Maker", func(a *gorm.Association) error { return a.Replace(&maker{8, "Gus"}) }),
	"clear labels":          change("Labels", (*gorm.Association).Clear),
	"delete labels":         change("Labels", func(a *gorm.Association) error { return a.Delete(&label{"old", 2}) }),
	"clear parts " + silent: change("Parts", (*gorm.Association).Clear),
}

var others = map[string]statement{
	"in a transaction": func(db *gorm.DB) (*gorm.DB, any) {
		g := gadget{Code: "n"}
		return ended(db.Transaction(func(tx *gorm.DB) error {
			if err := tx.Create(&g).Error; err != nil {
				return err
			}
			return tx.Model(&gadget{}).Where("count = 2").Update("count", 9).Error
		})), &g
	},
	"another name of the table": func(db *gorm.DB) (*gorm.DB, any) {
		return db.Table("gadgets g").Model(&gadget{}).Where("g.live").Update("count", 9), nil
	},
	"a context with a deadline": func(db *gorm.DB) (*gorm.DB, any) {
		ctx, cancel := context.WithTimeout(context.Background(), time.Hour)
		defer cancel()
		return db.Model(&gadget{}).WithContext(ctx).Where("live").Update("count", 9), nil
	},
	"a transaction that goes on after an error": func(db *gorm.DB) (*gorm.DB, any) {
		return ended(db.Transaction(func(tx *gorm.DB) error {
			all := []gadget{{ID: 8, Code: "n"}, {ID: 1, Code: "b"}}
			on := clause.OnConflict{Columns: columns("id"), DoUpdates: clause.AssignmentColumns([]string{"code"})}
			if tx.Clauses(on).Create(&all).Error == nil {
				return errors.New("the key is taken")
			}
			return tx.Create(&seat{7, 7, "later"}).Error
		})), nil
	},
	"dry run " + silent: func(db *gorm.DB) (*gorm.DB, any) {
		r := db.Session(&gorm.Session{DryRun: true}).Model(&gadget{}).Where("live").Update("count", 9)
		return r, r.Statement.SQL.String()
	},
	"prepared, and the same row " + twice: func(db *gorm.DB) (*gorm.DB, any) {
		db = db.Session(&gorm.Session{PrepareStmt: true})
		all := []gadget{{Code: "b", Count: 9}, {Code: "n"}}
		if r := db.Clauses(onCode()).Create(&all); r.Error != nil {
			return r, nil
		}
		return db.Model(&gadget{}).Where("count = 9").Update("count", 4), nil
	},
}
