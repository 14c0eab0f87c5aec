package declared

import (
	"context"
	"database/sql/driver"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/gorm-outbox/outbox"
	"gorm.io/gorm"
)

// instant is the time of all statements.
var instant = time.Date(2030, 5, 6, 7, 8, 9, 123000000, time.UTC)

// gadget has columns of many kinds, and associations of each kind.
type gadget struct {
	ID        int64
	Code      string `gorm:"size:40;uniqueIndex"`
	Price     float64
	Count     int
	Tags      []string `gorm:"serializer:json"`
	Data      []byte
	Seen      *time.Time
	Sold      *time.Time
	Live      bool
	Shade     shade  `gorm:"size:10"`
	Size      size   `gorm:"embedded;embeddedPrefix:size_"`
	Level     int    `gorm:"default:7"`
	Author    string `gorm:"<-:create"`
	Title     string `gorm:"column:the_title"`
	Shown     string `gorm:"->;-:migration"`
	Note      string `gorm:"-"`
	CreatedAt time.Time
	UpdatedAt time.Time
	DeletedAt gorm.DeletedAt
	MakerID   *int64
	Maker     *maker
	Parts     []part
	Labels    []label `gorm:"many2many:gadget_labels"`
}

type size struct{ Wide, High int }

// shade is a number that is stored as text.
type shade int

func (s *shade) Scan(v any) error {
	n, err := strconv.Atoi(strings.TrimPrefix(fmt.Sprintf("%s", v), "c"))
	*s = shade(n)
	return err
}

func (s shade) Value() (driver.Value, error) { return fmt.Sprintf("c%d", s), nil }

// maker has a key that the application chooses.
type maker struct {
	ID   int64 `gorm:"primaryKey;autoIncrement:false"`
	Name string
}

type part struct {
	ID       int64
	GadgetID *int64
	Name     string
}

// label has a key of text.
type label struct {
	Name string `gorm:"primaryKey;size:20"`
	Uses int
}

// seat has a key of two columns, which may be 0.
type seat struct {
	Row   int `gorm:"column:seat_row;primaryKey;autoIncrement:false"`
	Place int `gorm:"primaryKey;autoIncrement:false"`
	Guest string
}

// order declares nothing, but its lines do.
type order struct {
	ID    int64 `gorm:"primaryKey;autoIncrement:false"`
	Note  string
	Lines []line `gorm:"constraint:-"`
}

// line has a key of two columns, of which the server generates one. SQLite does so only if that
// column is the whole key of the table.
type line struct {
	ID      int64  `gorm:"primaryKey;autoIncrement"`
	Tenant  string `gorm:"primaryKey;size:20"`
	OrderID int64
}

func (line) TableName() string { return "order_lines" }

// linesOnSQLite creates such a table. Whether AutoMigrate does depends on the driver's version.
const linesOnSQLite = `CREATE TABLE order_lines (
	id integer PRIMARY KEY AUTOINCREMENT, tenant text, order_id integer)`

func (l *line) OutboxMessages(_ context.Context, c outbox.Change) ([]outbox.Message, error) {
	return announce(c, "order_lines", l.ID, l.Tenant)
}

// BeforeSave changes a value that is not stored, and one that is.
func (g *gadget) BeforeSave(tx *gorm.DB) error {
	g.Note += "s"
	if g.Count == 3 {
		tx.Statement.SetColumn("Price", 33.5)
	}
	return nil
}

// AfterUpdate runs before the messages are declared.
func (g *gadget) AfterUpdate(*gorm.DB) error {
	g.Note += "u"
	return nil
}

func (g *gadget) OutboxMessages(_ context.Context, c outbox.Change) ([]outbox.Message, error) {
	ms, err := announce(c, "gadgets", g.ID)
	ms[0].Recipient = g.Code
	return ms, err
}

func (m maker) OutboxMessages(_ context.Context, c outbox.Change) ([]outbox.Message, error) {
	return announce(c, "makers", m.ID)
}

func (p *part) OutboxMessages(_ context.Context, c outbox.Change) ([]outbox.Message, error) {
	return announce(c, "parts", p.ID)
}

func (l *label) OutboxMessages(_ context.Context, c outbox.Change) ([]outbox.Message, error) {
	return announce(c, "labels", l.Name)
}

func (s *seat) OutboxMessages(_ context.Context, c outbox.Change) ([]outbox.Message, error) {
	return announce(c, "seats", s.Row, s.Place)
}

// announce returns a message that names the change and the row.
func announce(c outbox.Change, table string, key ...any) ([]outbox.Message, error) {
	row := strings.TrimSuffix(fmt.Sprintln(append([]any{c.Op, table}, key...)...), "\n")
	return []outbox.Message{{Topic: "t", Type: row, Payload: strings.Join(c.Columns, " ")}}, nil
}
