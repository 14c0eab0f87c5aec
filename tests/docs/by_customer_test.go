package docs

import (
	"context"
	"errors"
	"strconv"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
	"gorm.io/plugin/dbresolver"
)

type Customer struct {
	ID         int64
	Email      string
	EmailSince time.Time // when Email was last changed
	Bounced    bool      // clear it when Email changes
}

func toCurrentAddress(db *gorm.DB, next outbox.Transport) outbox.Transport {
	return outbox.TransportFunc(func(ctx context.Context, d outbox.Delivery) (string, error) {
		var c Customer
		// A replica may have the old address. Without dbresolver, leave out the clause.
		err := db.WithContext(ctx).Clauses(dbresolver.Write).Take(&c, "id = ?", d.Recipient).Error
		switch {
		case errors.Is(err, gorm.ErrRecordNotFound):
			return "", &policy.Failure{Category: policy.CategorySuppressed, Code: "no_customer"}
		case err != nil:
			return "", err
		case c.Bounced:
			return "", &policy.Failure{Category: policy.CategorySuppressed, Code: "bounced"}
		}
		d.Recipient = c.Email
		return next.Send(ctx, d)
	})
}

func flagCustomer(tx *gorm.DB, r outbox.Record) error {
	if r.SentAt == nil || r.ReportCode == nil || !r.ReportStatus.Permanent(*r.ReportCode) {
		return nil
	}
	return tx.Model(&Customer{}).Where("id = ? AND email_since <= ?", r.Recipient, r.SentAt).
		Update("bounced", true).Error
}

func remindCustomer(tx *gorm.DB, c Customer) error {
	_, err := outbox.Enqueue(tx, outbox.Message{
		Topic: "reminder", Type: "payment_reminder", Recipient: strconv.FormatInt(c.ID, 10),
		Delay: 14 * 24 * time.Hour,
	})
	return err
}

func eraseCustomer(db *gorm.DB, c Customer) error {
	filter := outbox.Filter{Topic: "reminder", Recipient: strconv.FormatInt(c.ID, 10)}
	_, err := outbox.Redact(db, outbox.CancelOptions{Filter: filter})
	return err
}

// reminders is an application that follows the recipe.
type reminders struct {
	*testing.T
	db *gorm.DB
}

func (x reminders) enqueue(c Customer, n int) {
	for range n {
		require.NoError(x, x.db.Transaction(func(tx *gorm.DB) error { return remindCustomer(tx, c) }))
	}
}

// deliver sends all waiting reminders, and returns their addresses.
func (x reminders) deliver() (to []string) {
	rig.Exec(x, x.db, "UPDATE outbox SET due_at = created_at WHERE status = 'pending'")
	mailer := &rig.Mailbox{}
	p := (&rig.Rig{TB: x}).Processor(x.db, outbox.ProcessorConfig{
		Transports: map[string]outbox.Transport{"reminder": toCurrentAddress(x.db, mailer)},
	})
	require.Zero(x, p.ProcessAll(x.Context()).Errors)
	for _, d := range mailer.Deliveries() {
		to = append(to, d.Recipient)
	}
	return to
}

// bounce reports a hard bounce of the latest message.
func (x reminders) bounce() {
	all := rig.Records(x, x.db)
	rig.Exec(x, x.db, "UPDATE outbox SET external_id = ? WHERE id = ?", strconv.Itoa(len(all)), all[len(all)-1].ID)
	require.NoError(x, x.db.Transaction(func(tx *gorm.DB) error {
		_, err := outbox.RecordReport(tx, outbox.DeliveryReport{
			ExternalID: strconv.Itoa(len(all)), Status: outbox.ReportBounced, Code: "Permanent", At: time.Now(),
		})
		return err
	}))
}

func TestRemindersFollowACustomersAddress(t *testing.T) {
	for _, engine := range rig.Engines {
		t.Run(engine.Name, func(t *testing.T) {
			x := reminders{t, engine.Open(t, gorm.Config{})}
			require.NoError(t, x.db.Use(outbox.Plugin{
				Undelivered: map[string]func(*gorm.DB, outbox.Record) error{"reminder": flagCustomer},
			}))
			require.NoError(t, x.db.AutoMigrate(&Customer{}))
			ana := Customer{ID: 7, EmailSince: time.Now().Add(-48 * time.Hour)}
			bo := Customer{ID: 77, Email: "bo@example.test", EmailSince: ana.EmailSince}
			require.NoError(t, x.db.Create([]Customer{ana, bo}).Error)
			x.enqueue(bo, 1)
			x.enqueue(ana, 60)
			ana.Email = "ana@example.test"
			require.NoError(t, x.db.Save(&ana).Error)
			to := map[string]int{}
			for _, address := range x.deliver() {
				to[address]++
			}
			require.Equal(t, map[string]int{"ana@example.test": 60, "bo@example.test": 1}, to)

			x.bounce()
			x.enqueue(ana, 1)
			x.enqueue(Customer{ID: 8}, 1)
			require.Empty(t, x.deliver(), "one address has bounced, and one customer is gone")

			x.enqueue(bo, 1)
			require.Len(t, x.deliver(), 1)
			bo.Email, bo.EmailSince = "bo@example.org", time.Now().Add(time.Minute)
			require.NoError(t, x.db.Save(&bo).Error)
			x.bounce()
			x.enqueue(bo, 1)
			require.Equal(t, []string{"bo@example.org"}, x.deliver(), "the old address has bounced")

			require.NoError(t, eraseCustomer(x.db, ana))
			require.Equal(t, 61, rig.Scalar[int](t, x.db, "SELECT count(redacted_at) FROM outbox"))
		})
	}
}
