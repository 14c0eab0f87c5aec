package declared

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/outboxtest"
	"github.com/gorm-outbox/outbox/outboxtest/sqlitetest"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
	"gorm.io/gorm/clause"
)

// Ticket is a model whose messages have the change as type.
type Ticket struct {
	ID      int64
	Subject string `gorm:"column:title"`
	State   string
	Owner   *owner
	OwnerID *int64
}

func (t *Ticket) OutboxMessages(ctx context.Context, c outbox.Change) ([]outbox.Message, error) {
	who, _ := ctx.Value(whoKey{}).(string)
	return []outbox.Message{{
		Topic: "tickets", Type: strings.TrimSpace(fmt.Sprintf("%s %d %s", c.Op, t.ID, strings.Join(c.Columns, " "))),
		Payload: t.State, Recipient: who,
	}}, nil
}

type whoKey struct{}

// owner is saved before its ticket.
type owner struct {
	ID   int64
	Name string
}

// BeforeUpdate changes a column that the application does not.
func (t *Ticket) BeforeUpdate(tx *gorm.DB) error {
	if t.State == "closing" {
		tx.Statement.SetColumn("State", "closed")
	}
	return nil
}

// AfterDelete enqueues a message itself.
func (t *Ticket) AfterDelete(tx *gorm.DB) error {
	if tx.DryRun {
		return nil
	}
	_, err := outbox.Enqueue(tx, outbox.Message{Topic: "tickets", Type: "hook"})
	return err
}

func openTickets(t testing.TB, plugins ...outbox.Plugin) *gorm.DB {
	t.Helper()
	db := sqlitetest.Open(t, plugins...)
	require.NoError(t, db.AutoMigrate(&owner{}, &Ticket{}))
	return db
}

// requireTypes requires the types of all messages, in order.
func requireTypes(t *testing.T, db *gorm.DB, want ...string) {
	t.Helper()
	types := make([]string, 0, len(want))
	for _, r := range outboxtest.RequireCount(t, db, len(want), outboxtest.Match{}) {
		types = append(types, r.Type)
	}
	require.Equal(t, want, types)
}

func TestDeclaredMessagesFollowTheModel(t *testing.T) {
	db := openTickets(t)
	ctx := context.WithValue(context.Background(), whoKey{}, "ana@example.test")
	one := Ticket{Subject: "x"}
	require.NoError(t, db.WithContext(ctx).Create(&one).Error)
	outboxtest.RequireEnqueued(t, db, outboxtest.Match{Recipient: "ana@example.test"})
	require.NoError(t, db.Model(&one).Update("state", "open").Error)
	outboxtest.RequireEnqueued(t, db, outboxtest.Match{Payload: "open", Type: "update 1 state"})
	reused := db.Model(&one)
	require.NoError(t, reused.Updates(&Ticket{Subject: "y"}).Error)
	require.NoError(t, reused.Updates(&Ticket{}).Error, "no columns, and the RowsAffected of the last statement")
	shout := gorm.Expr("upper(title)")
	require.NoError(t, db.Model(&one).Clauses(clause.Returning{}).Update("title", shout).Error)
	require.Equal(t, "Y", one.Subject)
	one.State = "closing"
	require.NoError(t, db.Model(&one).Update("title", "z").Error)
	outboxtest.RequireEnqueued(t, db, outboxtest.Match{Payload: "closed"})
	require.NoError(t, db.Delete(&one).Error)
	requireTypes(t, db, "create 1", "update 1 state", "update 1 title", "update 1 title", "update 1 state title",
		"hook", "delete 1")
}

// TestDeclaredMessagesOfABatch: one call enqueues the messages of all models.
func TestDeclaredMessagesOfABatch(t *testing.T) {
	calls := 0
	db := openTickets(t, outbox.Plugin{Instrument: countingInstrument{&calls}})
	require.NoError(t, db.Create(make([]Ticket, 20)).Error)
	require.Equal(t, 1, calls)
	outboxtest.RequireCount(t, db, 20, outboxtest.Match{})
	require.NoError(t, db.CreateInBatches(make([]Ticket, 20), 10).Error)
	require.Equal(t, 3, calls)
}

type countingInstrument struct{ calls *int }

func (i countingInstrument) Enqueue(
	context.Context, string, []outbox.Message,
) (map[string]string, func([]outbox.Receipt, error)) {
	*i.calls++
	return nil, func([]outbox.Receipt, error) {}
}

func (countingInstrument) Attempt(ctx context.Context, _ string, _ outbox.Delivery) (context.Context, func(outbox.Attempt)) {
	return ctx, func(outbox.Attempt) {}
}

func (countingInstrument) Processor(string, outbox.ProcessorConfig, func() outbox.Summary) {}

// With SkipDefaultTransaction, the plugin begins the transaction of a row and its messages.
func TestDeclaredMessagesNeedATransaction(t *testing.T) {
	db := openTickets(t)
	require.NoError(t, db.AutoMigrate(&bill{}))
	bare := db.Session(&gorm.Session{SkipDefaultTransaction: true})
	one := Ticket{Owner: &owner{Name: "x"}}
	require.NoError(t, bare.Create(&one).Error)
	reused := bare.Model(&one)
	require.NoError(t, reused.Update("state", "open").Error)
	require.NoError(t, reused.Update("state", "lost").Error)
	require.NoError(t, bare.Delete(&one).Error)
	require.ErrorIs(t, bare.Create(&bill{Invalid: true}).Error, outbox.ErrInvalid)
	require.ErrorIs(t, db.First(&bill{}).Error, gorm.ErrRecordNotFound, "the row is rolled back")
	requireTypes(t, db, "create 1", "update 1 owner_id state", "update 1 owner_id state", "hook", "delete 1")
	pool, err := db.DB()
	require.NoError(t, err)
	require.Zero(t, pool.Stats().InUse)
}

// TestDeclaredMessagesOfAnotherHandle: a second handle with the configuration of the first has the plugin, too.
func TestDeclaredMessagesOfAnotherHandle(t *testing.T) {
	db := openTickets(t)
	config := *db.Config
	config.SkipDefaultTransaction = true
	other, err := gorm.Open(db.Dialector, &config)
	require.NoError(t, err)
	pool, err := other.DB()
	require.NoError(t, err)
	defer pool.Close()
	require.NoError(t, other.Create(&Ticket{}).Error)
	require.NoError(t, other.Transaction(func(tx *gorm.DB) error { return tx.Create(&Ticket{}).Error }))
	requireTypes(t, db, "create 1", "create 2")
}

// TestDeclaredMessagesOfSeveralOutboxes: they go where the function Enqueue sends a message.
func TestDeclaredMessagesOfSeveralOutboxes(t *testing.T) {
	first, second := outbox.Plugin{Table: "first"}, outbox.Plugin{Table: "second"}
	db := openTickets(t, first)
	require.NoError(t, db.Create(&Ticket{}).Error)
	outboxtest.RequireCount(t, db, 1, outboxtest.Match{Plugin: first})
	require.NoError(t, db.Use(second))
	err := db.Create(&Ticket{}).Error
	require.ErrorIs(t, err, outbox.ErrNotInstalled)
	require.ErrorContains(t, err, "first and second")
	require.NoError(t, db.Use(outbox.Plugin{}))
	require.NoError(t, db.Create(&Ticket{}).Error)
	outboxtest.RequireCount(t, db, 1, outboxtest.Match{Plugin: outbox.Plugin{Table: "outbox"}})
	outboxtest.RequireCount(t, db, 1, outboxtest.Match{Plugin: first})
	outboxtest.RequireCount(t, db, 0, outboxtest.Match{Plugin: second})
}

// TestAPanicOfADeclaredMessageRollsBack has the only connection of the pool free again afterwards.
func TestAPanicOfADeclaredMessageRollsBack(t *testing.T) {
	db := sqlitetest.Open(t)
	require.NoError(t, db.AutoMigrate(&note{}))
	pool, err := db.DB()
	require.NoError(t, err)
	bomb := note{declare: func(outbox.Change, note) { panic("out of paper") }}
	require.PanicsWithValue(t, "out of paper", func() { db.Create(&bomb) })
	require.Zero(t, pool.Stats().InUse)
	require.ErrorIs(t, db.First(&note{}).Error, gorm.ErrRecordNotFound)
}

// urgent inherits the messages of the embedded model.
type urgent struct {
	Ticket
	Minutes int
}

// BeforeUpdate and AfterDelete hide the hooks of the embedded model, which GORM calls on it.
func (*urgent) BeforeUpdate(*gorm.DB) error { return nil }

func (*urgent) AfterDelete(*gorm.DB) error { return nil }

// misspelt has the method with another signature.
type misspelt struct{ ID int64 }

func (misspelt) OutboxMessages(outbox.Change) []outbox.Message { return nil }

// bill has a key that a hook assigns, and an invalid message.
type bill struct {
	Number  string `gorm:"primaryKey"`
	Invalid bool
}

func (i *bill) BeforeCreate(*gorm.DB) error {
	if i.Number == "" {
		i.Number = "n-1"
	}
	return nil
}

func (i bill) OutboxMessages(_ context.Context, c outbox.Change) ([]outbox.Message, error) {
	if i.Invalid {
		return make([]outbox.Message, 1), nil
	}
	return []outbox.Message{{Topic: "bills", Type: string(c.Op) + " " + i.Number}}, nil
}

// booth has a primary key of two columns.
type booth struct {
	Row, Place int `gorm:"primaryKey;autoIncrement:false"`
	Taken      bool
}

func (s *booth) OutboxMessages(_ context.Context, c outbox.Change) ([]outbox.Message, error) {
	return []outbox.Message{{Topic: "booths", Type: fmt.Sprintf("%s %d-%d", c.Op, s.Row, s.Place)}}, nil
}

func TestDeclaredMessagesOfASecondKeyColumn(t *testing.T) {
	db := sqlitetest.Open(t)
	require.NoError(t, db.AutoMigrate(&booth{}))
	nothing := clause.OnConflict{DoNothing: true}
	require.NoError(t, db.Clauses(nothing).Create([]booth{{Place: 7}, {Place: 8}}).Error)
	require.NoError(t, db.Clauses(nothing).Create([]booth{{Place: 7}, {Place: 9}}).Error)
	requireTypes(t, db, "create 0-7", "create 0-8", "create 0-9")
	booths := []booth{{Row: 1, Place: 1}, {Row: 1, Place: 2}}
	require.NoError(t, db.Create(&booths).Error)
	require.NoError(t, db.Save([]booth{{Row: 1, Place: 2}, {Row: 2, Place: 1}}).Error)
	require.NoError(t, db.Delete(&booths[0]).Error)
	require.NoError(t, db.Model(&booth{Row: 1}).Update("taken", true).Error, "one column of two")
	requireTypes(t, db, "create 0-7", "create 0-8", "create 0-9",
		"create 1-1", "create 1-2", "update 1-2", "create 2-1", "delete 1-1", "update 1-2")
}

// entry has no primary key.
type entry struct{ Text string }

func (l entry) OutboxMessages(_ context.Context, c outbox.Change) ([]outbox.Message, error) {
	return []outbox.Message{{Topic: "entries", Type: string(c.Op) + " " + l.Text}}, nil
}

func TestDeclaredMessagesWithoutAKey(t *testing.T) {
	db := sqlitetest.Open(t)
	require.NoError(t, db.AutoMigrate(&entry{}))
	require.NoError(t, db.Create([]entry{{Text: "a"}, {Text: "b"}}).Error)
	require.NoError(t, db.Clauses(clause.OnConflict{DoNothing: true}).Create(&entry{Text: "c"}).Error)
	require.NoError(t, db.Model(&entry{}).Where("text = 'a'").Update("text", "d").Error)
	require.NoError(t, db.Where("text = 'd'").Delete(&entry{}).Error)
	requireTypes(t, db, "create a", "create b", "create c", "update d", "delete d")
}

// account has a key that its row may not have, if the row is found by its name.
type account struct {
	ID   string `gorm:"primaryKey"`
	Name string `gorm:"unique"`
	Plan string
}

func (a *account) OutboxMessages(_ context.Context, c outbox.Change) ([]outbox.Message, error) {
	return []outbox.Message{{Topic: "accounts", Type: string(c.Op) + " " + a.ID}}, nil
}

func TestDeclaredMessagesOfAnotherKey(t *testing.T) {
	db := sqlitetest.Open(t)
	require.NoError(t, db.AutoMigrate(&account{}))
	byName := db.Clauses(clause.OnConflict{
		Columns: []clause.Column{{Name: "name"}}, DoUpdates: clause.AssignmentColumns([]string{"plan"}),
	}).Session(&gorm.Session{})
	require.NoError(t, byName.Create(&account{ID: "a", Name: "x"}).Error)
	require.NoError(t, byName.Create(&account{ID: "a", Name: "x", Plan: "new"}).Error)
	require.NoError(t, byName.Create(&account{ID: "b", Name: "x"}).Error, "GORM leaves the key of the model")
	lower := clause.OnConflict{Columns: []clause.Column{{Name: "lower(name)", Raw: true}}, DoUpdates: clause.AssignmentColumns([]string{"plan"})}
	require.ErrorContains(t, db.Clauses(lower).Create(&account{ID: "a", Name: "x"}).Error, "does not match any")
	require.NoError(t, db.Exec("CREATE UNIQUE INDEX lower_name ON accounts (lower(name))").Error)
	require.NoError(t, db.Clauses(lower).Create(&account{ID: "a", Name: "X"}).Error)
	requireTypes(t, db, "create a", "update a", "update a", "update a")
}

func TestDeclaredMessagesOfOtherModels(t *testing.T) {
	db := openTickets(t)
	require.NoError(t, db.AutoMigrate(&urgent{}, &misspelt{}, &bill{}))
	require.NoError(t, db.Create(&urgent{Minutes: 5}).Error)
	require.ErrorIs(t, db.Create(&misspelt{}).Error, outbox.ErrInvalid)
	require.ErrorIs(t, db.First(&misspelt{}).Error, gorm.ErrRecordNotFound)
	err := db.Create(&bill{Invalid: true}).Error
	require.ErrorIs(t, err, outbox.ErrInvalid)
	require.EqualError(t, err, "outbox: invalid: the messages of bill: Topic is empty; it selects the transport")
	require.ErrorIs(t, db.First(&bill{}).Error, gorm.ErrRecordNotFound)
	for range 2 { // the hook assigns the same key
		require.NoError(t, db.Clauses(clause.OnConflict{DoNothing: true}).Create(&bill{}).Error)
	}
	require.NoError(t, db.Clauses(clause.OnConflict{UpdateAll: true}).Create(&bill{}).Error)
	requireTypes(t, db, "create 1", "create n-1", "update n-1")
}

// note has columns of several types. Its messages are for the fuzz test.
type note struct {
	ID      int64
	Title   string
	Body    *string
	Size    int64
	Rank    float64
	Updated int64 `gorm:"autoUpdateTime"`
	declare func(outbox.Change, note)
}

func (n *note) OutboxMessages(_ context.Context, c outbox.Change) ([]outbox.Message, error) {
	if n.declare == nil {
		return nil, errors.New("the model is a copy")
	}
	n.declare(c, *n)
	return nil, nil
}

// FuzzChange compares the declared columns with the columns that differ in the row. The old values
// of the row are such that no update can repeat them.
func FuzzChange(f *testing.F) {
	db := sqlitetest.Open(f)
	require.NoError(f, db.AutoMigrate(&note{}))
	for form := range uint8(7) {
		f.Add(form, uint8(0b0101), "a", "b", int64(1), 2.5)
		f.Add(form, uint8(0b1111), "", "", int64(0), 0.0)
	}
	body := "old"
	old := note{ID: 1, Title: "old", Body: &body, Size: -1, Rank: -1, Updated: 1}
	f.Fuzz(func(t *testing.T, form, mask uint8, title, text string, size int64, rank float64) {
		if title == "old" || text == "old" || size == -1 || rank == -1 || rank != rank {
			return // an old value, or one that differs from itself
		}
		require.NoError(t, db.Session(&gorm.Session{SkipHooks: true}).Save(&old).Error)
		var declared []string
		var seen note
		model := note{ID: 1, Title: title, declare: func(c outbox.Change, n note) {
			require.Equal(t, outbox.OpUpdate, c.Op)
			declared, seen = c.Columns, n
		}}
		require.NoError(t, updateNote(db, &model, form, mask, note{Title: title, Body: &text, Size: size, Rank: rank}))

		var row note
		require.NoError(t, db.First(&row, 1).Error)
		changed := differences(old, row)
		slices.Sort(declared)
		require.Equal(t, changed, declared, "form %d", form%7)
		for _, column := range differences(seen, row) {
			require.NotContains(t, changed, column, "the receiver has the new values")
		}
	})
}

// updateNote updates the columns of the mask in one of the ways of GORM.
func updateNote(db *gorm.DB, model *note, form, mask uint8, to note) error {
	columns, values := []string{}, map[string]any{}
	for i, c := range []struct {
		name  string
		value any
	}{{"title", to.Title}, {"body", to.Body}, {"size", to.Size}, {"rank", to.Rank}} {
		if mask&(1<<i) != 0 {
			columns = append(columns, c.name)
			values[c.name] = c.value
		}
	}
	all := *model
	all.Title, all.Body, all.Size, all.Rank = to.Title, to.Body, to.Size, to.Rank
	switch form % 7 {
	case 0:
		return db.Save(&all).Error
	case 1:
		return db.Model(model).Updates(values).Error
	case 2:
		return db.Model(model).Updates(to).Error
	case 3:
		return db.Updates(&all).Error
	case 4:
		return db.Model(model).Select("updated", toAny(columns)...).Updates(to).Error
	case 5:
		return db.Model(model).Omit(columns...).Updates(&to).Error
	default:
		return db.Model(model).Update("size", to.Size).Error
	}
}

func toAny(texts []string) []any {
	all := make([]any, len(texts))
	for i, text := range texts {
		all[i] = text
	}
	return all
}

// differences returns the columns in which the notes differ, sorted.
func differences(a, b note) []string {
	columns := []string{}
	for column, same := range map[string]bool{
		"title": a.Title == b.Title, "size": a.Size == b.Size, "rank": a.Rank == b.Rank, "updated": a.Updated == b.Updated,
		"body": a.Body == b.Body || a.Body != nil && b.Body != nil && *a.Body == *b.Body,
	} {
		if !same {
			columns = append(columns, column)
		}
	}
	slices.Sort(columns)
	return columns
}
