package declared

import (
	"context"
	"testing"

	"gorm.io/gorm"
	"gorm.io/gorm/clause"
)

// ptr returns a pointer to a value.
func ptr[T any](v T) *T { return &v }

// ended is the result of a function that returns only an error.
func ended(err error) *gorm.DB { return &gorm.DB{Error: err} }

func columns(names ...string) (all []clause.Column) {
	for _, name := range names {
		all = append(all, clause.Column{Name: name})
	}
	return all
}

// stock is what the tables contain before each statement of the table below.
func stock() []any {
	gone := gorm.DeletedAt{Time: instant, Valid: true}
	return []any{
		&[]maker{{1, "Ada"}, {2, "Bo"}},
		&[]label{{"new", 1}, {"old", 2}},
		&[]gadget{
			{ID: 1, Code: "a", Count: 1, Shade: 3, MakerID: ptr(int64(1))},
			{ID: 2, Code: "b", Count: 2, Live: true, Tags: []string{"x"}, Labels: []label{{"old", 2}}},
			{ID: 3, Code: "c", Count: 2, Live: true}, {ID: 4, Code: "d", DeletedAt: gone},
		},
		&[]part{{1, ptr(int64(1)), "p"}, {2, ptr(int64(2)), "q"}, {3, nil, "r"}},
		&[]seat{{0, 1, "x"}, {1, 1, "y"}, {1, 2, "y"}},
	}
}

// TestStatements runs the statements of GORM one by one.
func TestStatements(t *testing.T) {
	eachPair(t, workshop, func(p *pair) {
		for _, group := range []map[string]statement{
			creates, upserts, saves, updates, deletes, associations, others,
		} {
			for name, s := range group {
				p.apart(name, func(p *pair) {
					p.reset(stock()...)
					p.same(name, s)
				})
			}
		}
		for refusal := range p.refused {
			p.t.Log("refused: ", refusal)
		}
	})
}

var creates = map[string]statement{
	"create": func(db *gorm.DB) (*gorm.DB, any) {
		g := gadget{Code: "n", Author: "ana", Tags: []string{"y"}, Size: size{1, 2}}
		return db.Create(&g), &g
	},
	"create with a key": func(db *gorm.DB) (*gorm.DB, any) {
		g := gadget{ID: 9, Code: "n", Level: 3}
		return db.Create(&g), &g
	},
	"create several": func(db *gorm.DB) (*gorm.DB, any) {
		all := []*gadget{{Code: "n", Level: 1}, {Code: "m"}, {Code: "o", Count: 3}}
		return db.Create(all), all
	},
	"create an existing": func(db *gorm.DB) (*gorm.DB, any) {
		all := []gadget{{Code: "n"}, {Code: "a"}}
		return db.Create(&all), all
	},
	"create in batches": func(db *gorm.DB) (*gorm.DB, any) {
		all := []seat{{5, 0, "a"}, {5, 1, "b"}, {5, 2, "c"}}
		return db.CreateInBatches(&all, 2), all
	},
	"create selected columns": func(db *gorm.DB) (*gorm.DB, any) {
		g := gadget{Code: "n", Count: 5, Price: 2}
		return db.Select("Code", "Count").Create(&g), &g
	},
	"create and return": func(db *gorm.DB) (*gorm.DB, any) {
		g := gadget{Code: "n", Price: 2}
		return db.Clauses(clause.Returning{Columns: columns("level", "code")}).Create(&g), &g
	},
	"create generic": func(db *gorm.DB) (*gorm.DB, any) {
		g := gadget{Code: "n"}
		return ended(gorm.G[gadget](db).Create(context.Background(), &g)), &g
	},
	"first or create": func(db *gorm.DB) (*gorm.DB, any) {
		var g gadget
		return db.Where(gadget{Code: "n"}).Attrs(gadget{Count: 8}).FirstOrCreate(&g), &g
	},
	"first or update": func(db *gorm.DB) (*gorm.DB, any) {
		var g gadget
		return db.Where(gadget{Code: "a"}).Assign(gadget{Count: 8}).FirstOrCreate(&g), &g
	},
}

func onCode() clause.OnConflict {
	return clause.OnConflict{
		Columns: columns("code"), DoUpdates: clause.AssignmentColumns([]string{"count", "the_title"}),
	}
}

var upserts = map[string]statement{
	"do nothing": func(db *gorm.DB) (*gorm.DB, any) {
		g := gadget{Code: "a"}
		return db.Clauses(clause.OnConflict{DoNothing: true}).Create(&g), &g
	},
	"do nothing with several": func(db *gorm.DB) (*gorm.DB, any) {
		all := []seat{{0, 1, "n"}, {0, 2, "n"}, {1, 2, "n"}}
		return db.Clauses(clause.OnConflict{DoNothing: true}).Create(&all), all
	},
	"update all": func(db *gorm.DB) (*gorm.DB, any) {
		g := gadget{ID: 1, Code: "z", Count: 3}
		return db.Clauses(clause.OnConflict{UpdateAll: true}).Create(&g), &g
	},
	"update all of several": func(db *gorm.DB) (*gorm.DB, any) {
		all := []gadget{{ID: 1, Code: "a", Count: 6}, {ID: 8, Code: "n"}, {ID: 2, Code: "b"}}
		return db.Clauses(clause.OnConflict{UpdateAll: true}).Create(&all), all
	},
	"update all by composite keys": func(db *gorm.DB) (*gorm.DB, any) {
		all := []seat{{0, 1, "n"}, {0, 2, "n"}, {1, 2, "n"}}
		return db.Clauses(clause.OnConflict{UpdateAll: true}).Create(&all), all
	},
	"update all by keys of text": func(db *gorm.DB) (*gorm.DB, any) {
		all := []label{{"new", 9}, {"other", 8}, {"old", 2}}
		return db.Clauses(clause.OnConflict{UpdateAll: true}).Create(&all), all
	},
	"by another unique key": func(db *gorm.DB) (*gorm.DB, any) {
		g := gadget{Code: "b", Count: 7, Title: "t"}
		return db.Clauses(onCode()).Create(&g), &g
	},
	"by another unique key, unchanged": func(db *gorm.DB) (*gorm.DB, any) {
		g := gadget{Code: "b", Count: 2}
		return db.Clauses(onCode()).Create(&g), &g
	},
	"several new by another unique key": func(db *gorm.DB) (*gorm.DB, any) {
		all := []gadget{{Code: "m", Count: 7}, {Code: "n"}}
		return db.Clauses(onCode()).Create(&all), all
	},
	"on a false condition": func(db *gorm.DB) (*gorm.DB, any) {
		on := onCode()
		if db.Name() != "mysql" { // which has no conditions
			on.Where.Exprs = []clause.Expression{clause.Expr{SQL: "gadgets.count > 100"}}
		}
		g := gadget{ID: 2, Code: "b"}
		return db.Clauses(on).Create(&g), &g
	},
	"on a condition with OR after a line break": func(db *gorm.DB) (*gorm.DB, any) {
		on := onCode()
		on.Where.Exprs = []clause.Expression{gorm.Expr("gadgets.count < 9\n\tOR gadgets.count IS NULL")}
		return db.Clauses(on).Create(&gadget{Code: "b", Count: 7}), nil
	},
	"with a result": func(db *gorm.DB) (*gorm.DB, any) {
		return withResult(nil, func(r clause.Expression) error {
			return gorm.G[gadget](db, r, onCode()).Create(context.Background(), &gadget{Code: "n"})
		})
	},
	"an expression": func(db *gorm.DB) (*gorm.DB, any) {
		on := clause.OnConflict{
			Columns:   columns("code"),
			DoUpdates: clause.Assignments(map[string]any{"count": gorm.Expr("gadgets.count + 1")}),
		}
		g := gadget{ID: 2, Code: "b"}
		return db.Clauses(on).Create(&g), &g
	},
	"the same row twice": func(db *gorm.DB) (*gorm.DB, any) {
		all := []label{{"other", 1}, {"other", 2}}
		return db.Clauses(clause.OnConflict{UpdateAll: true}).Create(&all), all
	},
	"another unique key " + twice: func(db *gorm.DB) (*gorm.DB, any) {
		all := []gadget{{Code: "n", Count: 1}, {Code: "n", Count: 2}}
		return db.Clauses(onCode()).Create(&all), all
	},
	"a violation of another key": func(db *gorm.DB) (*gorm.DB, any) {
		on := clause.OnConflict{Columns: columns("id"), DoUpdates: clause.AssignmentColumns([]string{"code"})}
		all := []gadget{{ID: 8, Code: "n"}, {ID: 1, Code: "b"}}
		return db.Clauses(on).Create(&all), nil
	},
}

var saves = map[string]statement{
	"save a new": func(db *gorm.DB) (*gorm.DB, any) {
		g := gadget{Code: "n"}
		return db.Save(&g), &g
	},
	"save a new with a key": func(db *gorm.DB) (*gorm.DB, any) {
		g := gadget{ID: 9, Code: "n", Author: "ana", Parts: []part{{Name: "z"}}}
		return db.Save(&g), &g
	},
	"save an existing": func(db *gorm.DB) (*gorm.DB, any) {
		g := gadget{ID: 2, Code: "b", Count: 3, Live: true}
		return db.Save(&g), &g
	},
	"save a stale version": func(db *gorm.DB) (*gorm.DB, any) {
		g := gadget{ID: 2, Code: "b", Count: 9}
		return db.Where("count = 1").Select("*").Save(&g), &g
	},
	"save a copy that is new": func(db *gorm.DB) (*gorm.DB, any) {
		if db.Name() == "mysql" { // which refuses copies
			return db.Save(&seat{7, 7, "new"}), nil
		}
		return db.Save(seat{7, 7, "new"}), nil
	},
	"save a new with a scope that selects": func(db *gorm.DB) (*gorm.DB, any) {
		return db.Scopes(codeAndCount).Save(&gadget{ID: 9, Code: "n"}), nil
	},
	"save an unchanged": func(db *gorm.DB) (*gorm.DB, any) {
		s := seat{1, 1, "y"}
		return db.Save(&s), &s
	},
	"save several": func(db *gorm.DB) (*gorm.DB, any) {
		all := []maker{{1, "Cy"}, {7, "Di"}, {2, "Bo"}}
		return db.Save(&all), all
	},
	"save selected columns": func(db *gorm.DB) (*gorm.DB, any) {
		g := gadget{ID: 2, Count: 5}
		return db.Select("Count").Save(&g), &g
	},
	"save a model by a condition": func(db *gorm.DB) (*gorm.DB, any) {
		g := gadget{ID: 2, Code: "b", Count: 5}
		return db.Model(&gadget{}).Where("id = ?", 2).Save(&g), &g
	},
	"save a new model by a condition": func(db *gorm.DB) (*gorm.DB, any) {
		g := gadget{ID: 9, Code: "n", Author: "ana", Parts: []part{{Name: "z"}}}
		return db.Model(&gadget{}).Where("id = ?", 9).Save(&g), &g
	},
	"save a new model without messages by a condition": func(db *gorm.DB) (*gorm.DB, any) {
		o := order{ID: 9, Lines: []line{{Tenant: "a"}}}
		return db.Model(&order{}).Where("id = ?", 9).Save(&o), &o
	},
	"save with associations": func(db *gorm.DB) (*gorm.DB, any) {
		g := gadget{
			ID: 1, Code: "a", Maker: &maker{5, "Ed"}, Parts: []part{{1, nil, "new"}, {0, nil, "z"}},
			Labels: []label{{"new", 3}, {"other", 4}},
		}
		return db.Save(&g), &g
	},
	"save all associations": func(db *gorm.DB) (*gorm.DB, any) {
		g := gadget{
			ID: 1, Code: "a", Maker: &maker{2, "Ed"}, Parts: []part{{1, nil, "new"}, {0, nil, "z"}},
			Labels: []label{{"new", 3}, {"other", 4}},
		}
		return db.Session(&gorm.Session{FullSaveAssociations: true}).Save(&g), &g
	},
	"save " + silent: func(db *gorm.DB) (*gorm.DB, any) {
		g := gadget{ID: 9, Code: "n"}
		return db.Session(&gorm.Session{SkipHooks: true}).Save(&g), &g
	},
}
