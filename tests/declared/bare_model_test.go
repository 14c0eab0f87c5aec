package declared

import (
	"context"
	"testing"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

// These tests are about a model that has only its key and the new values.

func TestABareModelGetsWhatAfterFindDerives(t *testing.T) {
	eachMember(t, func(t *testing.T, db *gorm.DB, seen *member) {
		db = hooked(db, "AfterFind", greet)
		m := &member{ID: 1}
		require.NoError(t, db.Model(m).Updates(member{Status: "paid", Token: "t"}).Error)
		require.Equal(t, []string{"<enc:ada>", "hi paid", "t"}, []string{seen.Label, seen.greeting, seen.Token})
		require.Equal(t, &member{ID: 1, Status: "paid", Token: "t"}, m)

		require.NoError(t, db.Model(&member{ID: 1, Email: "ada"}).Update("status", "sent").Error)
		require.Empty(t, seen.Label+seen.greeting, "a model that may have been loaded")
		require.NoError(t, db.Model(&member{ID: 1, greeting: "own"}).Update("status", "lost").Error)
		require.Equal(t, "own", seen.Label+seen.greeting, "a model with an unexported value")

		require.NoError(t, db.Delete(&member{ID: 1}).Error)
		require.Equal(t, "<enc:ada> hi lost", seen.Label+" "+seen.greeting)
	})
}

func TestDerivedFieldsDoNotHideWhatAfterSaveAssigns(t *testing.T) {
	eachMember(t, func(t *testing.T, db *gorm.DB, seen *member) {
		db = hooked(db, "AfterFind", greet)
		m := &member{ID: 1}
		require.NoError(t, hooked(db, "AfterSave", func(m *member, _ *gorm.DB) error {
			m.Label = "saved"
			return nil
		}).Model(m).Update("status", "paid").Error)
		require.Equal(t, "saved hi paid", seen.Label+" "+seen.greeting)
		require.Equal(t, &member{ID: 1, Status: "paid", Label: "saved"}, m)

		require.NoError(t, hooked(db, "AfterSave", func(m *member, _ *gorm.DB) error {
			m.greeting = "saved"
			return nil
		}).Model(&member{ID: 1}).Update("status", "sent").Error)
		require.Equal(t, "saved enc:ada", seen.greeting+" "+seen.Email)
	})
}

// waybill clears the events that its hook collects, and remembers that it has been announced.
type waybill struct {
	ID     int64
	Email  string
	Status string
	Events []string `gorm:"-"`
	Label  string   `gorm:"-"`

	announced bool
}

func (k *waybill) AfterFind(*gorm.DB) error {
	k.Label = "<" + k.Email + ">"
	return nil
}

func (k *waybill) AfterUpdate(*gorm.DB) error {
	k.Events = append(k.Events, k.Status)
	return nil
}

func (k *waybill) OutboxMessages(context.Context, outbox.Change) (ms []outbox.Message, _ error) {
	if !k.announced {
		k.Events = append(k.Events, "announced")
	}
	for _, event := range k.Events {
		ms = append(ms, outbox.Message{Topic: "email", Type: event, Payload: event})
	}
	k.Events, k.announced = nil, true
	return ms, nil
}

func TestABareModelKeepsWhatItsMethodChanges(t *testing.T) {
	eachMember(t, func(t *testing.T, db *gorm.DB, _ *member) {
		require.NoError(t, db.AutoMigrate(&waybill{}))
		rig.Exec(t, db, "INSERT INTO waybills (id, email, status) VALUES (1, 'ada', 'new')")
		k := &waybill{ID: 1}
		require.NoError(t, db.Model(k).Update("status", "paid").Error)
		require.NoError(t, db.Model(k).Update("status", "sent").Error)
		var types []string
		require.NoError(t, db.Table("outbox").Order("id").Pluck("type", &types).Error)
		require.Equal(t, []string{"paid", "announced", "sent"}, types)
		require.Equal(t, &waybill{ID: 1, Status: "sent", announced: true}, k)
	})
}

// Aggregate is a base that collects events, and that models embed by pointer.
type Aggregate struct {
	ID     int64
	Events []string `gorm:"-"`
	Label  string   `gorm:"-"`
}

type consignment struct {
	*Aggregate
	Email  string
	Status string
}

func (c *consignment) AfterFind(*gorm.DB) error {
	c.Label = "<" + c.Email + ">"
	return nil
}

func (c *consignment) AfterUpdate(*gorm.DB) error {
	c.Events = append(c.Events, c.Status)
	return nil
}

func (c *consignment) OutboxMessages(
	context.Context, outbox.Change,
) (ms []outbox.Message, _ error) {
	for _, event := range c.Events {
		ms = append(ms, outbox.Message{Topic: "email", Type: event + c.Label, Payload: event})
	}
	c.Events = nil
	return ms, nil
}

func TestABareModelClearsTheEventsBehindAnEmbeddedPointer(t *testing.T) {
	eachMember(t, func(t *testing.T, db *gorm.DB, _ *member) {
		require.NoError(t, db.AutoMigrate(&consignment{}))
		rig.Exec(t, db, "INSERT INTO consignments (id, email, status) VALUES (1, 'ada', 'new')")
		base := &Aggregate{ID: 1}
		c := &consignment{Aggregate: base}
		require.NoError(t, db.Model(c).Update("status", "paid").Error)
		require.NoError(t, db.Model(c).Update("status", "sent").Error)
		var types []string
		require.NoError(t, db.Table("outbox").Order("id").Pluck("type", &types).Error)
		require.Equal(t, []string{"paid<ada>", "sent<ada>"}, types)
		require.Same(t, base, c.Aggregate)
		require.Equal(t, &consignment{Aggregate: &Aggregate{ID: 1}, Status: "sent"}, c)
	})
}

// hamper has derived fields beside its events, in the struct that it embeds, and unexported.
type hamper struct {
	Aggregate
	Email  string
	Status string

	address string
}

func (c *hamper) AfterFind(*gorm.DB) error {
	c.Label, c.address = "<"+c.Email+">", c.Email
	return nil
}

func (c *hamper) AfterUpdate(*gorm.DB) error {
	c.Events = append(c.Events, c.Status)
	return nil
}

func (c *hamper) OutboxMessages(context.Context, outbox.Change) (ms []outbox.Message, _ error) {
	for _, event := range c.Events {
		ms = append(ms, outbox.Message{Topic: "email", Type: c.address + c.Label, Payload: event})
	}
	c.Events = nil
	return ms, nil
}

func TestAReusedBareModelKeepsNothingOfTheRowBefore(t *testing.T) {
	eachMember(t, func(t *testing.T, db *gorm.DB, _ *member) {
		require.NoError(t, db.AutoMigrate(&hamper{}))
		rig.Exec(t, db, "INSERT INTO hampers (id, email) VALUES (1, 'ada'), (2, 'bo')")
		c := &hamper{}
		for _, c.ID = range []int64{1, 2} {
			require.NoError(t, db.Model(c).Update("status", "paid").Error)
		}
		var types []string
		require.NoError(t, db.Table("outbox").Order("id").Pluck("type", &types).Error)
		require.Equal(t, []string{"ada<ada>", "bo<bo>"}, types)
		require.Equal(t, &hamper{Aggregate: Aggregate{ID: 2}, Status: "paid"}, c)
	})
}

// pallet embeds its base by a tag.
type pallet struct {
	Base   Aggregate `gorm:"embedded"`
	Email  string
	Status string
}

func (p *pallet) AfterFind(*gorm.DB) error {
	p.Base.Label = "<" + p.Email + ">"
	return nil
}

func (p *pallet) OutboxMessages(context.Context, outbox.Change) ([]outbox.Message, error) {
	p.Base.Events = []string{"announced"}
	return []outbox.Message{{Topic: "email", Type: p.Base.Label}}, nil
}

func TestABareModelKeepsNothingDerivedInAStructEmbeddedByATag(t *testing.T) {
	eachMember(t, func(t *testing.T, db *gorm.DB, _ *member) {
		require.NoError(t, db.AutoMigrate(&pallet{}))
		rig.Exec(t, db, "INSERT INTO pallets (id, email) VALUES (1, 'ada')")
		p := &pallet{Base: Aggregate{ID: 1}}
		require.NoError(t, db.Model(p).Update("status", "paid").Error)
		require.Equal(t, "<ada>", rig.Scalar[string](t, db, "SELECT type FROM outbox"))
		require.Equal(t, Aggregate{ID: 1, Events: []string{"announced"}}, p.Base)
	})
}

// carton keeps a derived field beside one that its method sets, in a struct that GORM ignores.
type carton struct {
	ID     int64
	Email  string
	Status string
	View   struct {
		Label     string
		Announced bool
	} `gorm:"-"`
}

func (c *carton) AfterFind(*gorm.DB) error {
	c.View.Label = "<" + c.Email + ">"
	return nil
}

func (c *carton) OutboxMessages(context.Context, outbox.Change) ([]outbox.Message, error) {
	c.View.Announced = true
	return []outbox.Message{{Topic: "email", Type: c.View.Label}}, nil
}

func TestAReusedBareModelKeepsNothingDerivedInANestedStruct(t *testing.T) {
	eachMember(t, func(t *testing.T, db *gorm.DB, _ *member) {
		require.NoError(t, db.AutoMigrate(&carton{}))
		rig.Exec(t, db, "INSERT INTO cartons (id, email) VALUES (1, 'ada'), (2, 'bo')")
		c := &carton{}
		for _, c.ID = range []int64{1, 2} {
			c.View.Announced = false
			require.NoError(t, db.Model(c).Update("status", "paid").Error)
			require.True(t, c.View.Announced)
		}
		var types []string
		require.NoError(t, db.Table("outbox").Order("id").Pluck("type", &types).Error)
		require.Equal(t, []string{"<ada>", "<bo>"}, types)
		require.Empty(t, c.View.Label)
	})
}
