package declared

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"testing"
	"time"

	"gorm.io/gorm"
	"gorm.io/gorm/clause"
)

// The tests with random statements run for as long as forEnv says, such as 10m. A failure names the
// seed of its statement, with which seedEnv lets them begin.
const forEnv, seedEnv = "DECLARED_FOR", "DECLARED_SEED"

// eachSeed calls the test with new seeds: n, or as many as the time allows. It returns how many.
func eachSeed(t *testing.T, n uint64, test func(seed uint64)) int {
	t.Helper()
	first, _ := strconv.ParseUint(os.Getenv(seedEnv), 10, 64)
	length, _ := time.ParseDuration(os.Getenv(forEnv))
	seed := first
	for began := time.Now(); seed < first+n || time.Since(began) < length; seed++ {
		test(seed)
	}
	t.Logf("%d seeds", seed-first)
	return int(seed - first)
}

// TestRandomStatements runs random statements on random rows.
func TestRandomStatements(t *testing.T) {
	eachPair(t, workshop, func(p *pair) {
		all := slices.Concat(kinds, combined)
		rounds := 6
		if testing.Short() {
			rounds = 1
		}
		eachSeed(p.t, uint64(rounds*len(all)), func(seed uint64) {
			kind := all[seed%uint64(len(all))]
			name := fmt.Sprintf("seed %d: %s", seed, kind.name)
			p.apart(name, func(p *pair) {
				p.reset(randomStock(rand.New(rand.NewPCG(seed, 1)))...)
				p.same(name, func(db *gorm.DB) (*gorm.DB, any) {
					p.named = map[string]int{}
					return kind.run(draw{rand.New(rand.NewPCG(seed, 2)), db, p.named})
				})
			})
		})
		for refusal, n := range p.refused {
			p.t.Log("refused: ", n, refusal)
		}
	})
}

// randomStock returns rows for all tables.
func randomStock(r *rand.Rand) []any {
	d := draw{r, nil, map[string]int{}}
	var gadgets []gadget
	var parts []part
	var seats []seat
	var labels []label
	var makers []maker
	for id := range int64(6) {
		g := d.gadget()
		g.ID, g.Code = id+1, fmt.Sprint("k", id+1)
		if d.one(4) {
			g.DeletedAt = gorm.DeletedAt{Time: instant, Valid: true}
		}
		gadgets = append(gadgets, g)
		parts = append(parts, part{id + 1, ptr(id + 1), fmt.Sprint("p", d.IntN(3))})
		seats = append(seats, seat{d.IntN(2), int(id), fmt.Sprint("g", d.IntN(3))})
		if id%2 == 0 {
			labels = append(labels, label{fmt.Sprint("l", id), d.IntN(3)})
			makers = append(makers, maker{id, fmt.Sprint("m", d.IntN(3))})
		}
	}
	return []any{&gadgets, &parts, &seats, &labels, &makers}
}

// draw makes random values and clauses.
type draw struct {
	*rand.Rand
	db    *gorm.DB
	named map[string]int // see pair
}

func (d draw) one(of int) bool { return d.IntN(of) == 0 }

// gadget returns a gadget, which exists in half of the cases.
func (d draw) gadget() gadget {
	g := gadget{
		Code: fmt.Sprint("k", d.IntN(12)), Price: float64(d.IntN(9)) / 4, Count: d.IntN(4),
		Live: d.one(2), Shade: shade(d.IntN(5)), Author: fmt.Sprint("a", d.IntN(3)),
		Title: fmt.Sprint("t", d.IntN(3)), Level: d.IntN(3),
	}
	if d.one(2) {
		g.ID = 1 + d.Int64N(8)
	}
	d.named["gadgets "+g.Code]++
	if stored := fmt.Sprint("k", g.ID); g.ID != 0 && stored != g.Code { // the code of the row with the id
		d.named["gadgets "+stored]++
	}
	if d.one(2) {
		g.Tags, g.Data, g.Size.Wide = []string{"a", "b"}, []byte{0, 1, 255}, d.IntN(3)
		g.Sold, g.Seen = ptr(instant), ptr(instant.Add(time.Duration(d.IntN(5))*time.Hour))
	}
	return g
}

// whole returns a gadget with associations.
func (d draw) whole() gadget {
	g := d.gadget()
	if d.one(2) {
		g.Maker = &maker{d.Int64N(8), fmt.Sprint("m", d.IntN(3))}
		d.named[fmt.Sprint("makers ", g.Maker.ID)]++
	}
	for range d.IntN(3) {
		p := part{Name: fmt.Sprint("p", d.IntN(3))}
		if d.one(2) {
			p.ID = 1 + d.Int64N(8)
			d.named[fmt.Sprint("parts ", p.ID)]++
		}
		g.Parts = append(g.Parts, p)
	}
	if d.one(2) {
		g.Labels = []label{d.label()}
	}
	return g
}

// several returns one to four models.
func several[T any](d draw, one func() T) []T {
	all := make([]T, 1+d.IntN(4))
	for i := range all {
		all[i] = one()
	}
	return all
}

func (d draw) seat() seat {
	s := seat{d.IntN(3), d.IntN(7), fmt.Sprint("g", d.IntN(3))}
	d.named[fmt.Sprint("seats ", s.Row, s.Place)]++
	return s
}

func (d draw) label() label {
	l := label{fmt.Sprint("l", d.IntN(7)), d.IntN(3)}
	d.named["labels "+l.Name]++
	return l
}

// handle returns the handle, sometimes with settings or a clause that changes how statements run.
func (d draw) handle() *gorm.DB {
	switch d.IntN(8) {
	case 0:
		return d.db.Session(&gorm.Session{FullSaveAssociations: true})
	case 1:
		return d.db.Session(&gorm.Session{PrepareStmt: true})
	case 2:
		return d.db.Omit(clause.Associations)
	case 3, 4:
		if d.db.Name() != "mysql" {
			all := [][]clause.Column{nil, columns("count", "seen", "tags"), columns("id")}
			return d.db.Clauses(clause.Returning{Columns: all[d.IntN(3)]})
		}
	}
	return d.db.Session(&gorm.Session{})
}

// where adds a condition for gadgets.
func (d draw) where(tx *gorm.DB) *gorm.DB {
	switch d.IntN(9) {
	case 7: // some servers reject these
		return tx.Where(pick(d, "code = 0", "id = '1abc'", "6 / count > 2", "count > 1 AND shade = 9"))
	case 8:
		return tx.Where("NOT EXISTS (SELECT 1 FROM labels WHERE uses = gadgets.count)")
	case 0:
		return tx.Where("count < ?", d.IntN(4))
	case 1:
		return tx.Where("live = ?", true).Or("count = ?", d.IntN(3))
	case 2:
		return tx.Where(map[string]any{"shade": shade(d.IntN(5))})
	case 3:
		return tx.Where("id IN ?", []int{d.IntN(9), d.IntN(9)}).Not("count = 1")
	case 4:
		parts := d.db.Session(&gorm.Session{NewDB: true}).Table("parts").Select("gadget_id")
		return tx.Where("id IN (?)", parts.Where("name = ?", fmt.Sprint("p", d.IntN(3))))
	case 5:
		return tx.Where("count > 0").Order("code DESC").Limit(1 + d.IntN(3))
	default:
		return tx.Where(gadget{Live: true})
	}
}

// conflict returns an upsert of gadgets.
func (d draw) conflict() clause.OnConflict {
	add := clause.Assignments(map[string]any{"count": gorm.Expr("gadgets.count + 1")})
	all := []clause.OnConflict{
		{DoNothing: true}, {UpdateAll: true}, onCode(), {Columns: columns("code"), DoUpdates: add},
		{Columns: columns("id"), DoUpdates: clause.AssignmentColumns([]string{"count", "price"})},
	}
	if d.db.Name() != "mysql" {
		limited := onCode()
		limited.Where.Exprs = []clause.Expression{clause.Expr{SQL: "gadgets.count < 2"}}
		all = append(all, limited)
	}
	return all[d.IntN(len(all))]
}

// kind is a kind of statement.
type kind struct {
	name string
	run  func(d draw) (*gorm.DB, any)
}

// kinds are the usual statements.
var kinds = []kind{
	{"create", func(d draw) (*gorm.DB, any) { g := d.whole(); return d.handle().Create(&g), &g }},
	{"create several", func(d draw) (*gorm.DB, any) {
		all := several(d, d.gadget)
		return d.handle().Create(&all), all
	}},
	{"create generic", func(d draw) (*gorm.DB, any) {
		g := d.whole()
		return ended(gorm.G[gadget](d.handle()).Create(context.Background(), &g)), &g
	}},
	{"upsert", func(d draw) (*gorm.DB, any) {
		g := d.whole()
		return d.db.Clauses(d.conflict()).Create(&g), &g
	}},
	{"upsert several", func(d draw) (*gorm.DB, any) {
		all := several(d, d.gadget)
		return d.db.Clauses(d.conflict()).Create(&all), all
	}},
	{"upsert several seats", func(d draw) (*gorm.DB, any) {
		all := several(d, d.seat)
		on := clause.OnConflict{DoNothing: d.one(2)}
		on.UpdateAll = !on.DoNothing
		return d.db.Clauses(on).Create(&all), all
	}},
	{"save", func(d draw) (*gorm.DB, any) { g := d.whole(); return d.handle().Save(&g), &g }},
	{"save several", func(d draw) (*gorm.DB, any) {
		one := d.whole
		if !slices.Contains(d.db.Callback().Create().Clauses, "RETURNING") {
			one = d.gadget // GORM would count wrongly which keys the associations refer to
		}
		all := several(d, one)
		return d.handle().Save(&all), all
	}},
	{"save several labels", func(d draw) (*gorm.DB, any) {
		all := several(d, d.label)
		return d.db.Save(&all), all
	}},
	{"save a seat", func(d draw) (*gorm.DB, any) { s := d.seat(); return d.db.Save(&s), &s }},
	{"save a model by a condition", func(d draw) (*gorm.DB, any) {
		g := d.whole()
		return d.where(d.db.Model(&gadget{})).Save(&g), &g
	}},
	{"update with associations", func(d draw) (*gorm.DB, any) {
		g := d.whole()
		return d.handle().Updates(&g), &g
	}},
	{"update by key or not", func(d draw) (*gorm.DB, any) {
		g := d.gadget()
		to := map[string]any{"count": gorm.Expr("count + 1"), "Title": "new", "tags": []byte(`["z"]`)}
		return d.handle().Model(&g).Updates(to), &g
	}},
	{"update by a condition", func(d draw) (*gorm.DB, any) {
		g := gadget{}
		return d.where(d.handle().Model(&g)).Update("price", gorm.Expr("price + 1")), &g
	}},
	{"update several by a condition", func(d draw) (*gorm.DB, any) {
		all := several(d, d.gadget)
		to := gadget{Count: 9, Shade: 3, Size: size{High: 4}}
		return d.where(d.handle().Model(&all)).Updates(to), all
	}},
	{"update selected columns", func(d draw) (*gorm.DB, any) {
		g := d.gadget()
		return d.where(d.handle().Model(&g)).Select("count", "live").Updates(gadget{}), &g
	}},
	{"update with a join", func(d draw) (*gorm.DB, any) {
		tx := d.db.Model(&gadget{}).Joins("Maker").Where("gadgets.count < ?", d.IntN(4))
		return tx.Update("live", d.one(2)), nil
	}},
	{"update from another table", func(d draw) (*gorm.DB, any) {
		from := clause.From{Tables: []clause.Table{{Name: "parts"}}}
		where := "parts.gadget_id = gadgets.id AND parts.name = ?"
		tx := d.db.Clauses(from).Model(&gadget{}).Where(where, fmt.Sprint("p", d.IntN(3)))
		return tx.Update("count", 8), nil
	}},
	{"update generic", func(d draw) (*gorm.DB, any) {
		where := gorm.G[gadget](d.db).Where("count < ?", d.IntN(4))
		n, err := where.Updates(context.Background(), gadget{Title: "generic", Price: 4})
		return ended(err), n
	}},
	{"update seats", func(d draw) (*gorm.DB, any) {
		s := seat{Row: d.IntN(2), Place: d.IntN(3)}
		return d.db.Model(&s).Where("guest <> ?", "g1").Update("guest", "new"), &s
	}},
	{"update column " + silent, func(d draw) (*gorm.DB, any) {
		return d.where(d.db.Model(&gadget{})).UpdateColumn("count", 5), nil
	}},
	{"restore", func(d draw) (*gorm.DB, any) {
		return d.where(d.handle().Unscoped().Model(&gadget{})).Update("deleted_at", nil), nil
	}},
	{"delete", func(d draw) (*gorm.DB, any) { g := d.gadget(); return d.handle().Delete(&g), &g }},
	{"delete by a condition", func(d draw) (*gorm.DB, any) {
		g := gadget{}
		return d.where(d.handle()).Delete(&g), &g
	}},
	{"delete several", func(d draw) (*gorm.DB, any) {
		all := several(d, d.seat)
		return d.db.Delete(&all), all
	}},
	{"delete for good", func(d draw) (*gorm.DB, any) {
		var all []part
		return d.db.Unscoped().Where("name = ?", fmt.Sprint("p", d.IntN(3))).Delete(&all), all
	}},
	{"delete generic", func(d draw) (*gorm.DB, any) {
		n, err := gorm.G[part](d.db).Where("id < ?", d.IntN(8)).Delete(context.Background())
		return ended(err), n
	}},
	{"first or create", func(d draw) (*gorm.DB, any) {
		g, code := gadget{}, fmt.Sprint("k", d.IntN(12))
		tx := d.db.Where("code = ?", code).Attrs(gadget{Code: code})
		return tx.Assign(map[string]any{"count": 3}).FirstOrCreate(&g), &g
	}},
	{"in batches", func(d draw) (*gorm.DB, any) {
		all := several(d, d.seat)
		return d.db.CreateInBatches(&all, 2), all
	}},
	{"associations", func(d draw) (*gorm.DB, any) {
		g := gadget{ID: 1 + d.Int64N(6)}
		a := d.db.Model(&g).Association("Labels")
		if d.one(2) {
			return ended(a.Append(ptr(d.label()))), &g
		}
		return ended(a.Replace(ptr(d.label()))), &g
	}},
}
