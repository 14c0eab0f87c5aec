package declared

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
	"gorm.io/gorm/clause"
)

// room has a mark that each change sets. Its messages contain it.
type room struct {
	ID    int64 `gorm:"primaryKey;autoIncrement:false"`
	Mark  string
	Stays int
}

// stay refers to a room.
type stay struct {
	ID     int64
	RoomID int64
	Room   room
}

func (r *room) OutboxMessages(_ context.Context, c outbox.Change) ([]outbox.Message, error) {
	ms, err := announce(c, "rooms", r.ID)
	ms[0].Payload = r.Mark
	return ms, err
}

func (s *stay) OutboxMessages(_ context.Context, c outbox.Change) ([]outbox.Message, error) {
	return announce(c, "stays", s.ID)
}

const guests = 8 // goroutines that write at the same time

// TestConcurrentStatements runs random statements on the same rows at the same time. They may fail
// as often as without messages, and the messages are the changes that were committed.
func TestConcurrentStatements(t *testing.T) {
	if testing.Short() {
		t.Skip("waits for locks and deadlocks")
	}
	eachPair(t, []any{&room{}, &stay{}}, func(p *pair) {
		var failed [2]int
		written := 0
		for _, db := range []*gorm.DB{p.plain, p.declared} {
			pool, err := db.DB()
			require.NoError(p.t, err)
			pool.SetMaxIdleConns(guests)
		}
		eachSeed(p.t, 2, func(seed uint64) {
			for i, db := range []*gorm.DB{p.plain, p.declared} {
				failed[i] += crowd(p.t, db, seed)
			}
			written += guests * changesOfAGuest
			requireCommitted(p.t, p.declared)
		})
		p.t.Logf("of %d statements failed %d without messages and %d with them", written, failed[0], failed[1])
		require.LessOrEqual(p.t, failed[1], failed[0]*3/2+written/50)
	})
}

const changesOfAGuest = 40

// crowd lets the guests write, and returns how many of their statements failed. A room that has
// stays cannot be deleted, which is no failure.
func crowd(t *testing.T, db *gorm.DB, seed uint64) (failed int) {
	t.Helper()
	errs := map[string]int{}
	var mu sync.Mutex
	var all sync.WaitGroup
	for guest := range uint64(guests) {
		all.Add(1)
		go func() {
			defer all.Done()
			r := rand.New(rand.NewPCG(seed, guest))
			for n := range changesOfAGuest {
				err := changeRoom(db, r, fmt.Sprint(seed, " ", guest, " ", n))
				if err != nil && !strings.Contains(strings.ToLower(err.Error()), "foreign key") {
					mu.Lock()
					errs[err.Error()]++
					failed++
					mu.Unlock()
				}
			}
		}()
	}
	all.Wait()
	for err, n := range errs {
		t.Logf("seed %d: %d times %s", seed, n, err)
	}
	return failed
}

// changeRoom runs one statement, or a stay and its room in one transaction.
func changeRoom(db *gorm.DB, r *rand.Rand, mark string) error {
	id := 1 + r.Int64N(10)
	one := &room{ID: id, Mark: mark}
	more := map[string]any{"mark": mark, "stays": gorm.Expr("stays + 1")}
	switch r.IntN(9) {
	case 0:
		return db.Save(one).Error
	case 1:
		return db.Clauses(clause.OnConflict{UpdateAll: true}).Create(one).Error
	case 2:
		return db.Clauses(clause.OnConflict{DoNothing: true}).Create(one).Error
	case 3:
		return db.Where("id = ?", id).Delete(&room{}).Error
	case 4:
		return db.Where("room_id = ?", id).Delete(&stay{}).Error
	case 5:
		return db.Model(&room{}).Where("id = ?", id).Updates(more).Error
	case 6:
		return db.Model(&room{}).Where("mark LIKE ?", "%7").Updates(more).Error
	default:
		steps := []func(tx *gorm.DB) error{
			func(tx *gorm.DB) error { return tx.Omit("Room").Create(&stay{RoomID: id}).Error },
			func(tx *gorm.DB) error { return tx.Model(&room{}).Where("id = ?", id).Updates(more).Error },
		}
		if db.Name() == "mysql" { // where the other order deadlocks, also without messages
			steps[0], steps[1] = steps[1], steps[0]
		}
		return db.Transaction(func(tx *gorm.DB) error {
			if err := steps[0](tx); err != nil {
				return err
			}
			return steps[1](tx)
		})
	}
}

// requireCommitted requires that the messages since the beginning lead to the rows that exist.
func requireCommitted(t *testing.T, db *gorm.DB) {
	t.Helper()
	said := map[string]string{}
	for _, m := range rig.Records(t, db) {
		op, row, _ := strings.Cut(m.Type, " ")
		_, exists := said[row]
		require.Equal(t, op != "create", exists, "%s of message %d", m.Type, m.ID)
		said[row] = strings.Trim(string(m.Payload), `"`)
		if op == "delete" {
			delete(said, row)
		}
	}
	rows := map[string]string{}
	var rooms []room
	var stays []stay
	require.NoError(t, db.Find(&rooms).Error)
	require.NoError(t, db.Find(&stays).Error)
	for _, r := range rooms {
		rows[fmt.Sprint("rooms ", r.ID)] = r.Mark
	}
	for _, s := range stays {
		rows[fmt.Sprint("stays ", s.ID)] = ""
	}
	require.True(t, maps.Equal(rows, said), "rows %v, messages %v", rows, said)
}
